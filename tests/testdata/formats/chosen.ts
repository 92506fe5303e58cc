export const chosen = "green";
