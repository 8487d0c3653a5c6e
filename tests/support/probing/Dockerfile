FROM reprise-example-redis
COPY probe.sh /usr/local/bin/
RUN printf '%s\n' root:x:0:0::/root:/bin/sh app:x:70:71::/home/app:/bin/sh >/etc/passwd \
    && printf '%s\n' root:x:0: app:x:71: extra:x:72:app >/etc/group \
    && mkdir -m 1777 /memory && mkdir -p /data /shared /srv/state /var && echo image >/data/seed \
    && chown -R app:app /data /srv/state && chmod 750 /data && ln -s /srv/state /var/state
ENV OF_IMAGE=kept REPLACED=image
VOLUME /data
ENTRYPOINT ["probe.sh", "of the entrypoint"]
CMD ["of the image"]
