export const errorHandler = () => new Response("please log in");
