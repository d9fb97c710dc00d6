# fish completion for raftkv
raftkv completion fish | source
