#!/bin/sh
# Builds deploy/Containerfile and a pause image into DIRECTORY/images. Needs the npm registry, but no image registry:
# this machine's Node.js and shell tools take the place of the base image.
# Usage, in the repository's root: unshare --mount build-images.sh DIRECTORY VERSION
set -eu
images=$1/images version=$2
mkdir "$images"
# buildah keeps its layers, caches and locks in these directories.
for path in /run/lock /var/lib /var/cache /var/tmp; do mount -t tmpfs tmpfs $path; done
buildah() { command buildah --storage-driver vfs --root /var/lib/layers --runroot /var/lib/run "$@"; }

base=/var/tmp/base
mkdir -p $base/bin $base/etc $base/usr/bin $base/usr/local/bin $base/usr/local/lib
mkdir -m 1777 $base/tmp
for name in node sh env cat chmod grep gzip install ln ls rm sed seq sleep tar touch wc; do
  program=$(which $name)
  cp -L "$program" $base/bin/
  # shellcheck disable=SC2046
  cp -L --parents $(ldd "$program" | grep -o '/[^ ]*') $base
done
# Native modules link to these parts of the C library.
for library in libdl.so.2 libpthread.so.0 librt.so.1; do
  cp -L --parents "$(dirname "$(ldd /bin/sh | grep -o '/[^ ]*/libc\.so[^ ]*')")/$library" $base
done
ln -s /bin/env $base/usr/bin/env
cp -rL "$(dirname "$(readlink -f "$(which npm)")")/.." $base/usr/local/lib/npm
ln -s ../lib/npm/bin/npm-cli.js $base/usr/local/bin/npm
printf 'root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/:/bin/sh\n' > $base/etc/passwd
cp -L "${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}" $base/etc/ca.pem
printf 'cafile=/etc/ca.pem\nregistry=%s\n' "$(npm config get registry)" > $base/etc/npmrc
container=$(buildah from scratch)
buildah copy --quiet "$container" $base /
buildah config --env PATH=/usr/local/bin:/usr/bin:/bin --env NPM_CONFIG_GLOBALCONFIG=/etc/npmrc "$container"
buildah commit --quiet "$container" localhost/base
buildah config --cmd '' --entrypoint '["sleep", "infinity"]' "$container"
buildah commit --quiet "$container" localhost/pause

context=/var/tmp/context
mkdir -p $context/release
cp --parents package-lock.json sdk/javascript/package.json $context
npm pack --silent --ignore-scripts --pack-destination $context/release
buildah build --isolation chroot --format docker --pull-never --ulimit "nofile=$(ulimit -n)" --ulimit nproc=4096 \
  --build-arg BASE_IMAGE=localhost/base --file "$PWD/deploy/Containerfile" --tag localhost/millrace $context
buildah push --quiet localhost/pause "docker-archive:$images/pause.tar:localhost/pause:latest"
buildah push --quiet localhost/millrace "docker-archive:$images/millrace.tar:docker.io/library/millrace:$version"
