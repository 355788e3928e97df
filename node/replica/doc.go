// Package replica groups the work of every brain, leading or not. Each brain takes part in elections (quorum), forwards
// requests to the leader (peer), and keeps copies of the cluster's state (state, standby, backup).
package replica
