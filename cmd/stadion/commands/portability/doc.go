// Package portability implements "stadion assess" and "stadion export", which prepare the move of apps from Mesos to Kubernetes.
package portability
