stadion completion fish | source
