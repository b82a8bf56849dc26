// Package helm checks the Helm chart on three real nodes under traffic. Each subtest of TestRows is one row of the list in
// "The checks of the Helm chart" in ../README.md. The tests need the cluster of .ci/kubernetes, and run only with -helm.long.
//
// The rows share one cluster and, where they can, one installation. A row that finds no working installation creates one, so each
// row can also run alone:
//
//	the test process             node1, node2 and node3
//	  helm and kubectl --------> the API server
//	  stadion          --------> the Service of the servers --------> one server on each node
//	  traffic          --------> the Service of the gateway --------> two instances of /shop/web
//	  traffic          --------> the Service of /shop/web   --------> the same instances
package helm
