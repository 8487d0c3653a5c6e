# The program and its libraries: no shell, no /etc/passwd. ../base-images.sh makes the base.
FROM reprise-example-etcd
COPY --chown=1001:1001 Dockerfile /var/lib/etcd/
USER 1001:1001
VOLUME /var/lib/etcd
ENTRYPOINT ["etcd"]
