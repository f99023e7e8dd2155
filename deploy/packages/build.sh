#!/usr/bin/env bash
# Builds Varve's packages and archives, and a file with their checksums. See docs/install.md.
#
#   TARGETS  the systems to build for; all four unless set
#   VERSION  such as 1.2.3 or 1.2.3-rc1; from git unless set
#   DIST     the directory of the results; dist unless set. Packages of earlier builds are removed from it
set -euo pipefail
shopt -s nullglob
umask 022
cd "$(dirname "$0")/../.."

nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
known_targets="linux/amd64 linux/arm64 darwin/amd64 darwin/arm64"

fail() {
  echo "packages: $*" >&2
  exit 1
}

# The version of a tagged commit is its tag. Later commits add their distance from the tag, so that dpkg and rpm take
# each of them for an upgrade.
version_from_git() {
  local described
  if described=$(git describe --tags --match 'v[0-9]*' 2>/dev/null); then
    sed -E 's/^v//; s/-([0-9]+)-(g[0-9a-f]+)$/+\1.\2/' <<<"$described"
  elif described=$(git rev-parse --short HEAD 2>/dev/null); then
    echo "0.5.0+$(git rev-list --count HEAD).g$described" # the last release without a tag
  else
    fail "git does not know the version of this directory: set it, as in VERSION=1.2.3"
  fi
}

compile() { # OS/ARCH
  local binary=$work/$1/varve
  [[ -e $binary ]] && return
  echo "compiling varve $version for $1"
  GOOS=${1%/*} GOARCH=${1#*/} CGO_ENABLED=0 \
    go build -trimpath -ldflags "-s -w -X main.version=v$version" -o "$binary" ./cmd/varve
}

# Completions, manual pages and documents are the same for all targets. The binary for this machine writes the first two.
write_shared_files() {
  local host share=$work/share
  host=$(go env GOHOSTOS)/$(go env GOHOSTARCH)
  compile "$host"

  mkdir -p "$share"/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d,doc/varve}
  "$work/$host/varve" completion bash >"$share/bash-completion/completions/varve"
  "$work/$host/varve" completion zsh >"$share/zsh/site-functions/_varve"
  "$work/$host/varve" completion fish >"$share/fish/vendor_completions.d/varve.fish"
  "$work/$host/varve" man-pages "$share/man/man1"
  gzip -9n "$share"/man/man1/*.1

  cp -R README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs "$share/doc/varve"
  mkdir "$share/varve"
  cp -R deploy/prometheus deploy/grafana "$share/varve"
  # New installations from an archive copy this file. postinstall.sh makes the same edit for packages.
  sed 's/^# *log.retention.ms: -1$/log.retention.ms: -1/' deploy/packages/varve.yaml >"$share/doc/varve/varve.yaml"
  chmod -R u=rwX,go=rX "$share"
}

# An archive is laid out as /usr/local is. It has no entries for directories: tar would give their owner and mode to
# those that exist there.
build_archive() { # OS/ARCH
  local name=varve_${version}_${1/\//_}
  echo "packing $name.tar.gz"
  mkdir -p "$work/$name/bin"
  cp "$work/$1/varve" "$work/$name/bin"
  cp -R "$work/share" "$work/$name"
  if [[ $1 == linux/* ]]; then
    install -D -m 644 deploy/varve.service "$work/$name/lib/systemd/system/varve.service"
  fi

  (cd "$work" && find "$name" -type f | LC_ALL=C sort |
    tar -c --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -T -) | gzip -n >"$dist/$name.tar.gz"
}

# nfpm takes the paths in nfpm.yaml from the directory in which it runs.
build_linux_packages() { # OS/ARCH
  local stage=$work/$1 kind
  [[ -e $work/nfpm ]] || CGO_ENABLED=0 GOBIN=$work go install "$nfpm"
  cp -R deploy/packages/* "$work/share" "$stage"
  sed 's|/usr/local/bin/|/usr/bin/|' deploy/varve.service >"$stage/varve.service"

  # For dpkg and rpm, a tilde marks a version that comes before the release.
  for kind in deb rpm; do
    (cd "$stage" && ARCH=${1#*/} VERSION=$(tr - '~' <<<"$version") "$work/nfpm" package -p $kind -t "$dist")
  done
}

version=${VERSION:-$(version_from_git)}
version=${version#v}
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?(\+[0-9A-Za-z.]+)?$ ]] ||
  fail "$version is no version: set one like VERSION=1.2.3 or VERSION=1.2.3-rc1"

read -r -a targets <<<"${TARGETS:-$known_targets}"
for target in "${targets[@]}"; do
  [[ " $known_targets " == *" $target "* ]] || fail "TARGETS has $target: choose among $known_targets"
done
[[ $(tar --version) == *GNU* ]] || fail "tar is not GNU tar: put that one first in PATH, or build on Linux"

# The files in a package have the time of the commit, and not that of the build.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "${DIST:-dist}"
dist=$(cd "${DIST:-dist}" && pwd)
rm -f "$dist"/{varve_*.deb,varve-*.rpm,varve_*.tar.gz,SHA256SUMS}

write_shared_files
for target in "${targets[@]}"; do
  compile "$target"
  GOOS=${target%/*} GOARCH=${target#*/} deploy/packages/notices.sh ./cmd/varve >"$work/share/doc/varve/THIRD_PARTY_NOTICES"
  build_archive "$target"
  if [[ $target == linux/* ]]; then
    build_linux_packages "$target"
  fi
done

cd "$dist"
sha256sum varve_*.deb varve-*.rpm varve_*.tar.gz | tee SHA256SUMS
