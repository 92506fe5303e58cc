export const clientMessage = () => {};
