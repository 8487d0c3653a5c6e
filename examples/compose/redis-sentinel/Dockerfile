# ../base-images.sh makes the base.
FROM reprise-example-redis
RUN mkdir /data && printf '%s\n' root:x:0:0::/root:/bin/sh redis:x:999:999::/data:/bin/sh >/etc/passwd \
    && printf '%s\n' root:x:0: redis:x:999: >/etc/group
COPY entrypoint.sh /usr/local/bin/
WORKDIR /data
ENTRYPOINT ["entrypoint.sh"]
CMD ["server"]
