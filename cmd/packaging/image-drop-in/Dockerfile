# make release puts this file next to the archives that it uses. Each has the static binary under
# the names of Redis's and Valkey's server and client, BusyBox and Bash. Nothing is fetched:
#
#     docker build -t raftkv-drop-in .build/release/image-drop-in
FROM scratch
# A default here would hide the value that BuildKit sets. Docker's legacy builder sets none.
ARG TARGETARCH
ADD rootfs-${TARGETARCH:-amd64}.tar /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin RAFTKV_CONFIG=/etc/raftkv/raftkv.yaml RAFTKV_DROP_IN=yes RAFTKV_REDIS_FILES=yes
WORKDIR /data
VOLUME /data
EXPOSE 6379
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]
