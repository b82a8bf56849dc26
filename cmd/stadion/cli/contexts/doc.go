// Package contexts decides which servers the command line connects to, and with which credentials.
//
// An [Endpoint] is a cluster's address with credentials, and a context is a named Endpoint that "stadion login" has saved in the
// user's [Config]. [Selection.Resolve] chooses an Endpoint from the flags, the environment and the saved contexts. The package
// sends no requests and prints nothing.
package contexts
