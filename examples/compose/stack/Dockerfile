# `../base-images.sh stack` makes the base.
FROM reprise-example-stack
RUN mkdir /data && chown 999 /data && echo shop:x:999:999::/:/bin/sh >/etc/passwd
WORKDIR /shop
COPY connections.py web.py worker.py start-postgres.sh start-redis.sh ./
USER shop
