/*
Package secrets reads the values of secrets from the state, files and Vault, and caches them in the leader's memory.
The manual describes the behavior (docs/secrets.md).

	machine ── Request(sources) ──► Cache ── Read ──► Provider (Stored, Files, Vault)
	machine ◄── SecretReport ────── Cache
	launch ──── Value(source) ────► Cache

The scheduler handles only the sources of secrets. It matches an instance to offers only after the cache has reported
that all of the instance's secrets are available. After the launch is committed, the server adds the values to the call
that it passes to the engine's driver. Plain values therefore never reach the state, the store or the events.

Package offers parses sources and decides which of them a definition may use (offers.SecretPolicy).

# Stored secrets

The API encrypts a value with the servers' [Key] before it submits the value to the machine, so the machine, the store and
the backups have only ciphertext. The machine then requests the secret, and [Stored] decrypts it from the snapshot. A stored
secret also takes precedence over the file with the same path, so a file can be replaced without changing any definition.

# Reading

The cache reads the secrets of all stored definitions in advance, so that a leader can launch any app during a later outage of
a provider. A failed read is retried with a delay that grows to 30 seconds. An unused secret stays for 10 minutes, unless there
are more than 10,000 of them. If a value is withdrawn between the match and the commit, the server drops the launch, and the
instance returns to the launch queue without a launch delay. Every server renews its Vault token, even a standby.

# Detecting changes

A leader compares each value that it reads with the cached value. A new leader has no earlier values, so it compares the
secret's version with the stored one. The version is Vault's version number or the time of the secret's last change. A hash of
the value is never stored.

# Leaks

A value may appear only in the task that uses it. The black-box tests pass random values to apps, pods and jobs, and search
for them in plain text, base64 and hex: in etcd's files, backups, logs, events, metrics, the responses of all GET routes and
the command lines of all processes (compat-tests/harness/secret_leaks.go).
*/
package secrets
