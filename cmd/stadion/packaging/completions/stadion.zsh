#compdef stadion
# The generated script redefines this function, which then has to handle the first request.
source <(stadion completion zsh)
_stadion "$@"
