// Package replica groups what every brain does, whether it leads or not: it takes part in elections (quorum), forwards requests
// to the leader (peer), and keeps copies of the cluster's state (state, standby, backup).
package replica
