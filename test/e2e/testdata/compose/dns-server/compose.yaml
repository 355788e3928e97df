services:
  dns:
    image: adguard/dnsmasq:latest
    container_name: dns
    ports:
      - "53:53/tcp"
      - "53:53/udp"
    volumes:
      - ./hosts.conf:/etc/dnsd.conf
    cap_add:
      - NET_ADMIN
    restart: unless-stopped
