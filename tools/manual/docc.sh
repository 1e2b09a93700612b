#!/bin/bash
# Builds the API reference of the libraries into .build/docs, and fails on any warning.
# The argument is the folder in which the modules were built.
set -euo pipefail
cd "$(dirname "$0")/../.."
build=$1
flags=(-target "$(basename "$(dirname "$(realpath $build)")")" -I $build/Modules -skip-synthesized-members -skip-inherited-docs)
while read -r map; do
  flags+=(-Xcc "-fmodule-map-file=$map" -I "$(dirname "$map")")
done < <(find $build/*.build Sources "$(dirname $build)"/checkouts/*/Sources -name module.modulemap -print0 | xargs -0 grep -L -- -Swift.h)
# KintsugiNode exports Replication, which has `StateMachine`.
for module in KintsugiNode KintsugiTesting Replication; do
  symbols=.build/docs/symbols/$module
  mkdir -p $symbols
  swift symbolgraph-extract -module-name $module -output-dir $symbols "${flags[@]}"
  checks=(--warnings-as-errors)
  # The engine's comments describe only the parameters that need it.
  [ $module != Replication ] || checks+=(--disable-parameters-and-returns-validation)
  docc convert "${checks[@]}" --additional-symbol-graph-dir $symbols --fallback-display-name $module \
    --fallback-bundle-identifier $module --output-path .build/docs/$module.doccarchive
  echo "built .build/docs/$module.doccarchive"
done
