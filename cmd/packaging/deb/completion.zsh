#compdef raftkv
# The script redefines _raftkv.
source <(raftkv completion zsh)
_raftkv "$@"
