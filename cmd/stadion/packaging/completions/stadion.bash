# shellcheck shell=bash disable=SC1090
# The binary generates the script, so it always matches the installed version.
source <(stadion completion bash)
