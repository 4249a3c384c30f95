#!/bin/sh
# The official one copies WordPress into a working directory that lacks it, which this variant's never does.
exec "$@"
