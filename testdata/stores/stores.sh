#!/usr/bin/env bash
# Installs and runs object stores for e2e/stores, on loopback. A store serves at the first port, and may use ten. Those
# with the S3 API accept AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. .ci/install installs Ceph.
set -euo pipefail
cache=${VARVE_STORES:-$HOME/.cache/varve-stores}
PATH=$cache:$cache/conda/bin:$cache/node_modules/.bin:$PATH
host=127.0.0.1
port=("${@:3}")

install() {
  mkdir -p "$cache"
  [[ -x $cache/node_modules/.bin/azurite-blob ]] ||
    npm install --prefix "$cache" --no-audit --no-fund --loglevel error azurite@3.37.0
  [[ -x $cache/fake-gcs-server ]] || GOBIN=$cache go install github.com/fsouza/fake-gcs-server@v1.56.1
  [[ -x $cache/conda/bin/garage ]] || micromamba create -y -q -p "$cache/conda" -c conda-forge seaweedfs=4.18 garage=2.2.0
  # For the commands of docs/deploy.md and docs/protect-history.md.
  [[ -x $cache/mc/bin/rclone ]] || micromamba create -y -q -p "$cache/mc" -c conda-forge minio-client rclone
}

# background runs a server that ends with this process.
background() { setpriv --pdeathsig KILL "$@" & }

run_azurite() {
  exec azurite-blob --blobHost $host --blobPort "${port[0]}" --silent --skipApiVersionCheck --disableTelemetry
}

run_gcs() { exec fake-gcs-server -host $host -port "${port[0]}" -scheme http -backend memory -log-level error; }

run_seaweedfs() {
  exec weed -logtostderr server -dir . -ip $host -ip.bind $host -master.telemetry=false \
    -master.volumeSizeLimitMB 256 -volume.max 100 -s3 -s3.port "${port[0]}" -s3.port.grpc "${port[1]}" \
    -s3.port.iceberg 0 -master.port "${port[2]}" -master.port.grpc "${port[3]}" -volume.port "${port[4]}" \
    -volume.port.grpc "${port[5]}" -filer.port "${port[6]}" -filer.port.grpc "${port[7]}" \
    -filer.localSocket filer.sock -s3.localSocket s3.sock
}

run_garage() {
  export GARAGE_CONFIG_FILE=$PWD/garage.toml RUST_LOG=warn
  cat >garage.toml <<END
metadata_dir = "$PWD/meta"
data_dir = "$PWD/data"
replication_factor = 1
rpc_bind_addr = "$host:${port[1]}"
rpc_public_addr = "$host:${port[1]}"
rpc_secret = "$AWS_SECRET_ACCESS_KEY"
[s3_api]
s3_region = "us-east-1"
api_bind_addr = "$host:${port[0]}"
END
  background garage server
  until garage status; do sleep 0.2; done
  garage layout assign -z one -c 10G "$(garage node id -q | cut -d@ -f1)"
  garage layout apply --version 1
  garage key import --yes "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY"
  garage key allow --create-bucket "$AWS_ACCESS_KEY_ID"
  wait
}

run_ceph() {
  export CEPH_CONF=$PWD/ceph.conf
  cat >ceph.conf <<END
[global]
fsid = $(</proc/sys/kernel/random/uuid)
mon_host = v2:$host:${port[1]}
ms_bind_msgr1 = false
ms_mon_client_mode = crc
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
run_dir = $PWD
crash_dir = $PWD
admin_socket =
log_file =
mon_cluster_log_to_file = false
mon_data = $PWD/mon
mon_data_avail_crit = 0
osd_data = $PWD/osd
osd_objectstore = memstore
memstore_device_bytes = 4294967296
osd_pool_default_size = 1
osd_pool_default_pg_num = 4
osd_crush_chooseleaf_type = 0
rgw_data = $PWD
rgw_frontends = beast endpoint=$host:${port[0]}
[osd]
public_addr = $host
cluster_addr = $host
END
  mkdir mon osd
  ceph-mon -i a --mkfs --public-addr "v2:$host:${port[1]}"
  background ceph-mon -i a -f --public-addr "v2:$host:${port[1]}"
  ceph osd create
  ceph-osd -i 0 --mkfs
  background ceph-osd -i 0 -f
  radosgw-admin user create --uid test --display-name test --access-key "$AWS_ACCESS_KEY_ID" \
    --secret "$AWS_SECRET_ACCESS_KEY"
  background radosgw -d
  wait
}

case ${1:-} in
  install) install ;;
  azurite | gcs | seaweedfs | garage | ceph) cd "$2" && "run_$1" ;;
  *) echo "usage: stores.sh install | (azurite | gcs | seaweedfs | garage | ceph) DIR PORT..." >&2; exit 2 ;;
esac
