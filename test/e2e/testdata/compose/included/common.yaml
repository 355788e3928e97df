services:
  base:
    environment: {DB_HOST: db, DB_PASSWORD: pw}
    labels: {team: shop}
    cpus: 0.5
    mem_limit: 64m
    pids_limit: 200
    security_opt: ["no-new-privileges:true"]
