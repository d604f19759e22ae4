# A single node. Run `npm run keys`, which writes the keys to .env, or replace REPLACE_BASE64_KEY with the output of
# `openssl rand -base64 32`. Then run `docker compose up -d`.
services:
  agentstate:
    image: ${AGENTSTATE_SERVER_IMAGE:-agentstate-server:0.4.0}
    build:
      context: .
      target: agentstate-server
    restart: unless-stopped
    ports:
      - '${HTTP_PORT:-8080}:8080'
      - '127.0.0.1:${ADMIN_PORT:-9090}:9090'
    environment:
      DATA_DIR: /data
      REGION: ${REGION:-us-west-2}
      CAP_KEY_ACTIVE_ID: ${CAP_KEY_ACTIVE_ID:-active}
      CAP_KEY_ACTIVE: ${CAP_KEY_ACTIVE:-REPLACE_BASE64_KEY}
      CAP_KEY_NEXT_ID: ${CAP_KEY_NEXT_ID:-}
      CAP_KEY_NEXT: ${CAP_KEY_NEXT:-}
    volumes:
      - agentstate-data:/data
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ['no-new-privileges:true']
    # A clean shutdown takes up to 10 s.
    stop_grace_period: 15s

volumes:
  agentstate-data:
    # A fixed name without the project prefix, for commands outside of Compose; see docs/operations/backup-and-restore.md.
    name: agentstate-data
