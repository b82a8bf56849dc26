/*
Package latch fences Marathon off through its leader election in ZooKeeper.

Marathon elects its leader with Curator's LeaderLatch in <path of --zk>/leader-curator. Each Marathon creates an
ephemeral child named _c_<uuid>-latch-<10 digits> that holds its host:port, and the child whose name sorts first after
"latch-" leads. The fence is a persistent child named stadion-latch-0. It sorts before all others, so every Marathon
becomes a standby and forwards requests to the host:port that the fence holds.
*/
package latch
