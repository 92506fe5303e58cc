#!/usr/bin/env bash
# Builds ./caddy, a Caddy with DGate in it, at the root of this checkout.
#
#   ./xcaddy.sh               build
#   ./xcaddy.sh run [args…]   build if something has changed, then run; without args: run --config Caddyfile.example
#   ./xcaddy.sh install DIR   build, then put caddy and dgate-cli into DIR; only with --force does this replace a Caddy
#                             that lacks DGate or has other plugins
#   ./xcaddy.sh release       build for other machines: static, smaller, and without the paths of this one
#
# The first three forms compile with Go's default flags, so that `go test` finds Caddy in the build cache.
#
# xcaddy itself is pinned by the `tool` line of go.mod. CADDY_VERSION chooses another Caddy than
# the one of go.mod; XCADDY_*, GOPROXY, GOOS, GOARCH and the other variables of go and xcaddy pass
# through. PGO names a profile to optimize for, which takes longer. XCADDY_WITH adds more plugins,
# separated by spaces, each as `module` or `module=./directory`. XCADDY_OUTPUT builds to another file.
# XCADDY_MODULE_VERSION is the version that Go records for DGate; with a fixed one, the release builds of different
# commits share the build cache.
set -euo pipefail

module=github.com/dgate-io/caddy-dgate
root=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")" && pwd)
start=$PWD
tags=
destination=
force=
old_modules=

usage() {
	echo "usage: $0 [build | release | install [--force] DIRECTORY | run [arguments of caddy run]]" >&2
	exit 2
}

fail() {
	echo "xcaddy.sh: $*" >&2
	exit 1
}

# parse_install sets destination and force from the arguments of install.
parse_install() {
	local arg
	for arg; do
		case $arg in
		--force) force=yes ;;
		-*) usage ;;
		*)
			[ -z "$destination" ] || usage
			destination=$arg
			;;
		esac
	done
	[ -n "$destination" ] || usage
}

# plugin_modules prints the sorted IDs of the modules that plugins add to a Caddy. The summary lines have spaces.
plugin_modules() {
	"$1" list-modules --skip-standard | awk 'NF == 1 { print $1 }' | sort
}

# check_destination runs before the build, which takes minutes. It sets old_modules for the Caddy that is there.
check_destination() {
	if ! mkdir -p -- "$destination" || [ ! -w "$destination" ]; then
		fail "cannot write to $destination; name a directory of your own, and copy the programs from there with sudo"
	fi
	destination=$(CDPATH='' cd -- "$destination" && pwd)

	local old=$destination/caddy$exe
	[ ! -d "$old" ] || fail "$old is a directory; install elsewhere"
	if [ -e "$old" ] && [ -z "$force" ]; then
		old_modules=$(plugin_modules "$old" 2>/dev/null) || old_modules=
		grep -qxF http.handlers.dgate <<<"$old_modules" ||
			fail "$old is not a Caddy with DGate; name another directory, or add --force to replace it"
	fi
}

# install_programs puts the new Caddy and dgate-cli into the destination.
install_programs() {
	local lost program
	if [ -n "$old_modules" ]; then
		lost=$(plugin_modules "$caddy" | comm -13 - <(echo "$old_modules") | paste -sd ' ' -)
		[ -z "$lost" ] || fail "$destination/caddy$exe has modules that this build lacks: $lost;" \
			"list their plugins in XCADDY_WITH, or add --force to replace it"
	fi

	# A failed build must replace neither program. Renaming also works while the old one runs.
	staging=$(mktemp -d "$destination/.dgate.XXXXXX")
	trap 'rm -rf -- "$staging"' EXIT
	go build -o "$staging/dgate-cli$exe" ./cmd/dgate-cli
	cp -- "$caddy" "$staging/caddy$exe"
	mv -f -- "$staging"/* "$destination"
	echo "xcaddy.sh: installed caddy and dgate-cli in $destination" >&2

	for program in "caddy$exe" "dgate-cli$exe"; do
		if [ ! "$(command -v "$program")" -ef "$destination/$program" ]; then
			echo "xcaddy.sh: your PATH does not lead to this $program; run: export PATH=$(printf %q "$destination"):\"\$PATH\"" >&2
			break
		fi
	done
}

case ${1:-build} in
build | run | release) ;;
install) parse_install "${@:2}" ;;
*) usage ;;
esac

exe=$(go env GOEXE)
[ -z "$destination" ] || check_destination

cd -- "$root"
caddy=$root/caddy$exe
case ${XCADDY_OUTPUT:-} in
"") ;;
/*) caddy=$XCADDY_OUTPUT ;;
*) caddy=$start/$XCADDY_OUTPUT ;;
esac
version=${CADDY_VERSION:-$(go list -m -f '{{.Version}}' github.com/caddyserver/caddy/v2)}

# xcaddy turns cgo off unless it is told otherwise. Go turns it on if it finds a C compiler, which may lack its headers.
if [ "${1:-}" = release ]; then
	export CGO_ENABLED=0 GOFLAGS
	GOFLAGS="$(go env GOFLAGS) -trimpath"
	tags=" -tags nobadger,nomysql,nopgx"
elif [ -z "${CGO_ENABLED:-}" ]; then
	CGO_ENABLED=$(go env CGO_ENABLED)
	if [ "$CGO_ENABLED" = 1 ] && ! go build runtime/cgo 2>/dev/null; then
		echo "xcaddy.sh: the C compiler does not work, so cgo is off; set CGO_ENABLED=0 for go test, too" >&2
		CGO_ENABLED=0
	fi
	export CGO_ENABLED
fi

# These run here, also when Caddy is built for elsewhere.
here() { env -u GOOS -u GOARCH -u GOARM "$@"; }
xcaddy=$(here go tool -n xcaddy)
if ! checkout=$(here go run -buildvcs=true ./internal/version/print); then
	echo "xcaddy.sh: the build will not know its version, because of the error above" >&2
	checkout=dev
	export GOFLAGS="${GOFLAGS:-} -buildvcs=false"
fi

# A module proxy that knows only published modules refuses to be asked for this one. With a version
# and a replacement go never asks. (Without the version it does, to find the newest.)
released=${XCADDY_MODULE_VERSION:-${checkout%%+*}}
if [ "$checkout" = dev ]; then
	released=v0.0.0
fi
# A plugin may require a higher version of this module, which Go then selects. --replace covers every version.
args=(build "$version" --with "$module@$released=$root" --replace "$module=$root" --output "$caddy")
sources=("$root")
for plugin in ${XCADDY_WITH:-}; do
	if [[ $plugin == *=[./]* ]]; then # a directory, relative to the caller's
		sources+=("$(cd -- "$start" && cd -- "${plugin#*=}" && pwd)")
		plugin=${plugin%%=*}
		[[ $plugin == *@* || $plugin =~ /v[0-9]+$ ]] || plugin+=@v0.0.0
		plugin+="=${sources[${#sources[@]} - 1]}"
	fi
	args+=(--with "$plugin")
done

# These replace xcaddy's own flags, which are those of a release. The linker's flags do not affect the build cache. They
# tell internal/version what it cannot find out: that this script builds.
if [ -z "${XCADDY_GO_BUILD_FLAGS:-}" ] && [ "${XCADDY_DEBUG:-}" != 1 ]; then
	export XCADDY_GO_BUILD_FLAGS="-ldflags '-w -s -X $module/internal/version.checkout=$checkout'${PGO:+ -pgo=$PGO}$tags"
fi

# current tells whether the build that is there was made in the same way, after the last change.
made=$root/bin/caddy.made
how="${args[*]} $tags $(go env GOOS GOARCH CGO_ENABLED | tr '\n' ' ')"
current() {
	[ -x "$caddy" ] && [ "$(cat -- "$made" 2>/dev/null)" = "$how" ] &&
		[ -z "$(find "${sources[@]}" -mindepth 1 \( -name .git -o -name bin -o -name docs -o -name examples -o -name tests -o -name tools \) -prune \
			-o -newer "$caddy" -print -quit)" ]
}

if [ "${1:-build}" != run ] || ! current; then
	echo "xcaddy.sh: building ${caddy/#$root/.} from Caddy $version and this checkout (some minutes the first time)" >&2
	mkdir -p -- "$root/bin"
	# Inside the checkout, so that Go finds commit and time and puts them into the binary.
	TMPDIR=$root/bin "$xcaddy" "${args[@]}"
	printf '%s' "$how" >"$made"
fi

[ -z "$destination" ] || install_programs

if [ "${1:-build}" = run ]; then
	shift
	if [ $# -eq 0 ]; then
		set -- --config "$root/Caddyfile.example"
	fi
	cd -- "$start"
	exec "$caddy" run "$@"
fi
