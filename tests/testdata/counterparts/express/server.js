// An application that leaves authentication to the gateway. Its response headers say which part of it has served a
// request, and who it believes the client to be.
import express from "express";

/**
 * @param {"public" | "private"} area
 * @returns {import("express").RequestHandler}
 */
function serve(area) {
  return (request, response) => {
    response.set("Served-Area", area);
    response.set("Served-User", request.get("X-User") ?? "");
    response.set("Served-IP", request.get("X-Real-IP") ?? "");
    response.end();
  };
}

const app = express();
app.get("/api/books", serve("public"));
app.use("/api", serve("private"));
app.use("/orders", serve("private"));
app.all("/report", serve("private"));
app.use(serve("public"));
app.listen(Number(process.env.PORT), "127.0.0.1");
