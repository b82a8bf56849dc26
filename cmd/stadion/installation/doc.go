// Package installation defines a cluster that "stadion setup" has created: the files of a machine, its certificates, its
// etcd member, the files that all servers share, and the protocol with which machines join. Package setup creates a
// machine from these parts.
//
// # Processes
//
// A machine runs up to four systemd units from the same binary. EtcdUnit runs only the etcd member, so that no failure
// of a server affects the quorum. ServerUnit and GatewayUnit run the ordinary commands with generated settings.
// MachineUnit runs the [Service], which is the only process that runs as root and the only reader of the CA's key.
//
// # Trust
//
// Every server machine has the CA's key and issues its own certificate, so any surviving machine can renew certificates
// and admit new machines. etcd accepts every certificate of this CA. The CA therefore signs certificates only for server
// machines. A gateway has no certificate, and uses a password that allows it to view apps. See [Gateways].
//
// The server can write every key in etcd, and its user owns the member's data and the backups. Code that runs as root must
// not trust any of them. The manual's page "Security" has the threat model.
//
// # Backups
//
// A backup includes the shared files, the records of the machines and the CA, encrypted with age to the key in BackupKeyFile.
// The server writes the backups but can read neither that key nor the CA's. Setup therefore stores the public key and an
// encrypted copy of the CA's key in etcd.
//
// # Secrets
//
// The key that encrypts the stored secrets is derived from the backup key. Every server machine and every recovery therefore
// has it without a further protocol, and it is in neither etcd nor a backup. The server can read only the derived key.
//
// # Joining
//
// A [Token] holds a server's host, the SHA-256 digest of the CA certificate and a secret. etcd stores only a keyed digest
// of the secret. The joining machine connects with TLS 1.3 and sends the secret only after it has verified that the server's
// certificate is signed by the pinned CA. It first sends a check, which changes nothing. It then claims the token, which
// binds the token to the machine's host, role and own secret. The same machine can repeat the claim until the token
// expires, so an interrupted join can continue. The response to a server's claim contains the CA's key.
//
// # Agents
//
// Mesos agents are many, and they come and go. They share one token, which does not expire, and they are not users. A claim
// returns credentials that are signed with a key derived from the CA's key. etcd stores the serial and the address of each
// name's latest join, and each server checks credentials in memory with [Agents]. An agent polls JoinPort for the list of servers,
// which writes nothing unless its address has changed.
//
// A name without a record is valid only above a floor, which rises whenever records are deleted. Forgetting an agent therefore
// revokes its credentials and leaves nothing behind. Only the leader knows which agents Mesos lists, so a revocation of the token is
// stored as a request, which [Agents.Reconcile] applies as soon as it has a complete and newer list.
package installation
