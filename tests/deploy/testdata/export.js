// A job whose runs all fail.
export const scheduled = () => {
  throw new Error("the export failed");
};
