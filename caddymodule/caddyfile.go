package caddymodule

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/caddyconfig/httpcaddyfile"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/cluster"
	"github.com/dgate-io/caddy-dgate/handlers"
)

func init() { httpcaddyfile.RegisterGlobalOption("dgate", parseApp) }

// parseApp parses the global option "dgate". If the Caddyfile has an earlier dgate block, existing is the result of
// parsing it, and the two blocks are merged.
func parseApp(d *caddyfile.Dispenser, existing any) (any, error) {
	a := new(App)
	earlierBlock, hasEarlierBlock := existing.(httpcaddyfile.App)
	if hasEarlierBlock {
		if err := json.Unmarshal(earlierBlock.Value, a); err != nil {
			return nil, err
		}
	}
	if err := a.UnmarshalCaddyfile(d); err != nil {
		return nil, err
	}

	a.ResourcesDigest = digestResources(a.Resources, a.bundleCache())
	mergedJSON := caddyconfig.JSON(a, nil)
	if options := replacedOptions(earlierBlock.Value, mergedJSON); len(options) > 0 {
		caddy.Log().Named("dgate").Warn("this dgate block replaces options of an earlier one; give each of them once",
			zap.Strings("options", options), zap.String("file", d.File()), zap.Int("line", d.Line()))
	}
	return httpcaddyfile.App{Name: "dgate", Value: mergedJSON}, nil
}

// replacedOptions returns the options that lose their value between two JSON encodings of the app. Options whose values
// accumulate lose nothing.
func replacedOptions(before, after []byte) []string {
	var oldOptions, newOptions map[string]json.RawMessage
	if json.Unmarshal(before, &oldOptions) != nil || json.Unmarshal(after, &newOptions) != nil {
		return nil // there is no earlier block
	}

	return slices.DeleteFunc(slices.Sorted(maps.Keys(oldOptions)), func(option string) bool {
		accumulates := slices.Contains(repeatableOptions, option) || option == "encryption_key" ||
			option == "resources_digest"
		return accumulates || slices.Equal(oldOptions[option], newOptions[option])
	})
}

// repeatableOptions lists the options that may be repeated in a block.
var repeatableOptions = []string{
	"allowed_domains", "resources", "global_headers", "tags", "env", "resolvers", "sockets", "directives",
}

// UnmarshalCaddyfile sets up the app from Caddyfile tokens. Syntax:
//
//	dgate {
//	    data_dir          <path>
//	    storage           persistent|memory
//	    default_namespace on|off
//	    allowed_domains   <patterns...>
//	    resources         <files...>
//	    global_headers {
//	        <name> <value>
//	    }
//	    tags              <words...>
//	    env               <names...>
//	    resolvers         <addresses...>
//	    sockets           <paths...>
//	    directives        <names...>
//	    encryption_key    <key> [<older keys...>]
//	    cluster {
//	        …             as in [cluster.Unmarshal]
//	    }
//	    backup <dir> {
//	        interval <duration>
//	        keep     <count>
//	    }
//	    limits {
//	        cpu     <duration>
//	        timeout <duration>
//	        heap    <size>
//	        vms     <count>
//	        body    <size>
//	        fetch   any|public|off
//	    }
//	    certificates {
//	        per_hour      <count>|off
//	        per_namespace <count>|off
//	        per_registered_domain <count>|off
//	    }
//	}
//
// Paths are relative to the Caddyfile, except those of sockets.
func (a *App) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	d.Next() // consume the option's name
	if d.NextArg() {
		return d.Errf("dgate takes a block, not %q", d.Val())
	}

	var seenOptions handlers.Once
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		if !slices.Contains(repeatableOptions, d.Val()) {
			if err := seenOptions.Check(d); err != nil { // rejects a repeated option
				return err
			}
		}
		if err := a.unmarshalOption(d); err != nil {
			return err
		}
	}
	return nil
}

// unmarshalOption parses the option of the dgate block whose name is the current token.
func (a *App) unmarshalOption(d *caddyfile.Dispenser) error {
	var err error
	switch option := d.Val(); option {
	case "data_dir":
		if !d.AllArgs(&a.DataDir) {
			return d.ArgErr()
		}
		a.DataDir = handlers.Beside(d, a.DataDir) // relative to the Caddyfile
	case "storage":
		if !d.AllArgs(&a.Storage) {
			return d.ArgErr()
		}
		if a.Storage != storagePersistent && a.Storage != storageMemory {
			return d.Errf("storage must be %s or %s, not %q", storagePersistent, storageMemory, a.Storage)
		}
	case "default_namespace":
		err = a.unmarshalDefaultNamespace(d)
	case "allowed_domains":
		// Provision validates the patterns after expanding placeholders.
		err = parseWordList(d, &a.AllowedDomains, func([]string) error { return nil })
	case "resources":
		err = forEachListItem(d, func(file string) { a.Resources = append(a.Resources, handlers.Beside(d, file)) })
	case "global_headers":
		err = a.unmarshalGlobalHeaders(d)
	case "tags":
		err = parseWordList(d, &a.Tags, checkTags)
	case "env":
		err = parseWordList(d, &a.Env, checkEnv)
	case "resolvers":
		err = parseWordList(d, &a.Resolvers, checkResolvers)
	case "sockets":
		err = parseWordList(d, &a.Sockets, checkSockets)
	case "directives":
		err = parseWordList(d, &a.Directives, func(names []string) error {
			return handlers.Directives(names).Check()
		})
	case "encryption_key":
		keys := d.RemainingArgs() // commas are not stripped here; see keyring.ParseKEK
		if len(keys) == 0 {
			return d.ArgErr()
		}
		a.EncryptionKey = append(a.EncryptionKey, keys...)
	case "cluster":
		a.Cluster, err = cluster.Unmarshal(d)
	case "backup":
		a.Backup, err = unmarshalBackup(d)
	case "limits":
		if d.NextArg() {
			return d.ArgErr()
		}
		a.Limits, err = unmarshalLimits(d)
	case "certificates":
		a.Certificates, err = certs.Unmarshal(d)
	default:
		return d.Errf(
			"unrecognized dgate option %q; available: data_dir, storage, default_namespace, allowed_domains, resources, global_headers, tags, env, resolvers, sockets, directives, encryption_key, cluster, backup, limits and certificates",
			option,
		)
	}
	return err
}

// forEachListItem parses one or more arguments, which may be separated by commas, and calls visit for each.
func forEachListItem(d *caddyfile.Dispenser, visit func(string)) error {
	args, err := handlers.List(d)
	for _, arg := range args {
		visit(arg)
	}
	return err
}

var _ caddyfile.Unmarshaler = (*App)(nil)
