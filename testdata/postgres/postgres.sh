#!/usr/bin/env bash
# Installs the oldest and the newest Postgres that Varve works with. README.md says how to test with them.
set -euo pipefail

majors=(13 18)
cache=${VARVE_POSTGRES:-$HOME/.cache/varve-postgres}

usage() { echo "usage: postgres.sh install | list | programs MAJOR" >&2; exit 2; }

install() {
  for major in "${majors[@]}"; do
    [[ -x $cache/$major/bin/postgres ]] && continue
    command -v micromamba >/dev/null || { echo "postgres.sh needs micromamba on the PATH" >&2; exit 1; }
    micromamba create -y -q -p "$cache/$major" -c conda-forge "postgresql=$major"
    "$cache/$major/bin/postgres" --version
  done
}

programs() {
  [[ -x $cache/$1/bin/postgres ]] || { echo "no Postgres $1 in $cache: run 'postgres.sh install' first" >&2; exit 1; }
  echo "$cache/$1/bin"
}

case ${1:-} in
  install) install ;;
  list) printf '%s\n' "${majors[@]}" ;;
  programs) (($# == 2)) || usage; programs "$2" ;;
  *) usage ;;
esac
