// An OpenID provider that rotates refresh tokens, and revokes the grant if one is used twice. Its login page accepts any
// name. The arguments are its issuer, the client's secret, the origin of the client's site, and the lifetime of access
// tokens in seconds.
import { setTimeout } from "node:timers/promises";
import Provider from "oidc-provider";

const [issuer, secret, site, lifetime] = process.argv.slice(2);

const disabled = new Set();

const provider = new Provider(issuer, {
  clients: [
    {
      client_id: "shop",
      client_secret: secret,
      grant_types: ["authorization_code", "refresh_token"],
      redirect_uris: [`${site}/oauth2/callback`],
    },
  ],
  features: {
    revocation: { enabled: true },
    resourceIndicators: {
      getResourceServerInfo: () => ({ scope: "orders", accessTokenFormat: "jwt" }),
    },
  },
  findAccount: (_, sub) => (disabled.has(sub) ? undefined : { accountId: sub, claims: () => ({ sub }) }),
  issueRefreshToken: () => true,
  rotateRefreshToken: true,
  ttl: { AccessToken: Number(lifetime) },
});

const counts = { granted: 0, refused: 0 };
provider.on("grant.success", () => counts.granted++);
provider.on("grant.error", () => counts.refused++);

provider.use(async (ctx, next) => {
  if (ctx.path === "/counts") {
    ctx.body = counts;
    return;
  }
  if (ctx.path === "/disable") {
    disabled.add(ctx.query.user);
    ctx.body = "disabled";
    return;
  }

  await next();
  if (ctx.path === "/token") {
    await setTimeout(200); // lets parallel requests arrive during a renewal
  }
});

provider.listen(Number(process.env.PORT), "127.0.0.1");
