# bash completion for raftkv
eval "$(raftkv completion bash)"
