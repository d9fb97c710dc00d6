#!/bin/sh
# Prints the notes of a release. The release workflow supplies every address.
#
# usage: notes.sh VERSION REPOSITORY-URL [REGISTRY]
set -eu
version=$1 url=$2 registry=${3-}
manual=$url/blob/v$version/cmd/docs

cat <<END
Download the archive for your system below, unpack it, and run \`./raftkv --node-id node1\`.
[install]($manual/install.md) explains the other files and how to verify them.
Read [upgrade]($manual/upgrade.md) before you replace a running node.
END
[ -z "$registry" ] || cat <<END

\`\`\`
docker pull $registry/raftkv:$version           # the minimal image
docker pull $registry/raftkv-drop-in:$version   # replaces a Redis container
helm install kv oci://$registry/${CHART_REPOSITORY:-charts/raftkv} --version $version
\`\`\`
END
