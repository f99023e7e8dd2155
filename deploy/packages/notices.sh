#!/usr/bin/env bash
# notices.sh PACKAGE prints the licences and notices of all third-party code that is linked into a Go program, for the
# GOOS and GOARCH of the environment. It fails if a module has no licence file.
set -euo pipefail
shopt -s nullglob nocasematch
export LC_ALL=C CGO_ENABLED=0

# A line for each package: its module, the module's directory, and its own.
goroot=$(go env GOROOT)
format=$(printf '{{if .Standard}}Go %s\t%s\t{{.Dir}}' "$(go env GOVERSION)" "$goroot")
format+=$'{{else if not .Module.Main}}{{.Module.Path}} {{.Module.Version}}\t{{.Module.Dir}}\t{{.Dir}}{{end}}'
packages=$(go list -buildvcs=false -deps -f "$format" "${1:?usage: notices.sh PACKAGE}")

# Code that a module has copied from elsewhere has its licence beside it. So every directory from a package up to its
# module counts.
directories=$(while IFS=$'\t' read -r module root dir; do
  while [[ $dir == "$root"/* ]]; do
    printf '%s\t%s\t%s\n' "$module" "$root" "$dir"
    dir=${dir%/*}
  done
  printf '%s\t%s\t%s\n' "$module" "$root" "$root"
done <<<"$packages" | sort -u)

# Many modules have the same text, which is printed once.
titles=() texts=()
show() { # TITLE FILE
  local i text
  text=$(<"$2")
  printf '\n======== %s\n\n' "$1"
  for ((i = 0; i < ${#texts[@]}; i++)); do
    if [ "${texts[i]}" = "$text" ]; then
      echo "The same text as for ${titles[i]}, above."
      return
    fi
  done
  titles+=("$1") texts+=("$text")
  printf '%s\n' "$text"
}

echo "This program contains the following third-party software, under the terms below."
while IFS=$'\t' read -r module root dir; do
  licensed=
  for file in "$dir"/*; do
    [[ -f $file && $file != *.go && ${file##*/} =~ ^(licen[cs]e|copying|unlicense|notice|patents|copyright) ]] || continue
    [[ ${file##*/} =~ ^(notice|patents|copyright) ]] || licensed=1
    show "$module: ${file#"$root"/}" "$file"
  done
  # Distributions move Go's LICENSE elsewhere. The packages that Go vendors have the same text.
  if [[ $dir == "$goroot" && -z $licensed ]]; then
    show "$module: LICENSE" "$goroot/src/vendor/golang.org/x/net/LICENSE"
  elif [[ $dir == "$root" && -z $licensed ]]; then
    echo "notices: $module has no licence file in $root: it cannot be shipped without one" >&2
    exit 1
  fi
done <<<"$directories"
