// node main.js <app> serve <url> <data>         runs the server
// node main.js <app> use <url> <data> <name>    runs the client, which throws if a result is wrong
const [app, action, url, data, name] = process.argv.slice(2);
const script = await import(`./${app}.js`);
await script[action]({ url: new URL(url), data, name });
if (action === "use") process.exit();
