# shellcheck shell=bash disable=SC2154
# The bucket "backups" on an S3 server of the node's own.  Sourced by run.sh.

# Writes pgBackRest's options for that bucket to s3.conf.
start_bucket()
{
    [ ! -e "$WORK/s3.conf" ] || return 0
    mkdir "$WORK/s3"
    echo '{"identities": [{"name": "pgraft", "actions": ["Admin", "Read", "Write", "List"],
        "credentials": [{"accessKey": "pgraft", "secretKey": "secret"}]}]}' >"$WORK/s3.json"
    start_daemon weed server -dir="$WORK/s3" -ip="$NODE" -ip.bind="$NODE" -master.telemetry=false -master.peers=none \
        -master.volumeSizeLimitMB=64 -volume.max=20 -s3 -s3.port.iceberg=0 -s3.port.https=8443 -s3.config="$WORK/s3.json" \
        -s3.cert.file="$WORK/crt" -s3.key.file="$WORK/key" -filer.localSocket=/run/filer.sock -s3.localSocket=/run/s3.sock
    await 120 curl --silent --insecure "https://$NODE:8443/"
    await 60 curl --silent --fail -X POST "http://$NODE:8888/buckets/backups/"
    printf 'repo1-%s\n' "s3-endpoint=$NODE" storage-port=8443 storage-verify-tls=n s3-uri-style=path s3-region=us-east-1 \
        s3-key=pgraft s3-key-secret=secret bundle=y >"$WORK/s3.conf"
}
