# Twelve cells in three zones, two thirds full. Does everything still fit after losing a
# cell, or a whole zone? Try: ltc cluster simulate lose-a-zone.yaml
name: loss of a cell, then of a zone
cells:
  - {name: cell, count: 12, zones: [z1, z2, z3], memory_mb: 32768, cpus: 16}
apps:
  - {name: web, count: 12, instances: 20, memory_mb: 256}
  - {name: api, count: 12, instances: 6, memory_mb: 1024, cpus: 0.5}
  - {name: search, count: 12, instances: 2, memory_mb: 4096, cpus: 2}
  - {name: agent, instances: 12, memory_mb: 128, rules: {one_per_cell: true}}
tasks:
  - {name: report, count: 24, memory_mb: 512}
events:
  - lose_cell: cell-03
  - return: true
  - rebalance: true
  - lose_zone: z2
  - return: true
  - rebalance: true
