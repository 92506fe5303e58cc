export const scheduled = () => {
  throw new Error("the printer is on fire");
};
