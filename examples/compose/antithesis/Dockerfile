# ../base-images.sh makes the base.
FROM reprise-example-redis AS db
COPY db.sh /
WORKDIR /data
ENTRYPOINT ["/db.sh"]

FROM reprise-example-redis AS shop
COPY shop.sh /
COPY orders /opt/antithesis/test/v1/orders
USER 1000
ENTRYPOINT ["/shop.sh"]
