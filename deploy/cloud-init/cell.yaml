#cloud-config
# A cell, as user data of a cloud machine. The token comes from the brain:
#
#   ltc cell token --ttl 30m --uses 1
#
# Anyone who can read the user data can read it, so let it live no longer than the
# machine needs to start; it is good for one machine, and deleted there.
write_files:
  - path: /run/lattice-token
    permissions: "0600"
    content: lat1.HASH.SECRET
packages: [nftables, curl]
runcmd:
  - - sh
    - -euc
    - |
      curl -fsSLo /run/install.sh https://example.com/lattice/install.sh
      export LATTICE_URL=https://example.com/lattice/lattice-linux-amd64.tar.gz
      export LATTICE_SHA256=0000000000000000000000000000000000000000000000000000000000000000
      export LATTICE_TOKEN_ONCE=/run/lattice-token
      sh /run/install.sh cell --join 10.0.0.2 --firewall --nodes 10.0.0.0/24
