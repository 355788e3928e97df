global:
  scrape_interval: 15s
scrape_configs:
  - job_name: shop
    static_configs:
      - targets: [shop:3000]
