# A drop-in replacement for the `zookeeper` image, with the same variables, directories, ports, user
# and scripts.
#
#   cargo xtask package
#   docker build -f packaging/Dockerfile -t quorate target/package
FROM debian:trixie-slim

# Kerberos, and the tools of the official image that health checks and start commands use.
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
      ca-certificates curl gosu libgssapi-krb5-2 netcat-openbsd procps tzdata wget \
 && rm -r /var/lib/apt/lists/*

# Start commands may read these, so they are set although the binary has the same defaults.
ENV ZOO_CONF_DIR=/conf ZOO_DATA_DIR=/data ZOO_DATA_LOG_DIR=/datalog ZOO_LOG_DIR=/logs ZOOCFGDIR=/conf \
    ZOO_TICK_TIME=2000 ZOO_INIT_LIMIT=5 ZOO_SYNC_LIMIT=2 ZOO_MAX_CLIENT_CNXNS=60 \
    ZOO_AUTOPURGE_PURGEINTERVAL=0 ZOO_AUTOPURGE_SNAPRETAINCOUNT=3 \
    ZOO_STANDALONE_ENABLED=true ZOO_ADMINSERVER_ENABLED=true LANG=C.UTF-8

# There are no links for other versions, because scripts expect one match for /apache-zookeeper-*.
ARG ZOOKEEPER_VERSION=3.9.5
WORKDIR /apache-zookeeper-${ZOOKEEPER_VERSION}-bin

# The base image's dpkg skips /usr/share/doc, which has the licences of the linked crates.
# Bitnami's user 1001 is in group 0, and must be able to write zoo.cfg.
# Bitnami's chart runs /entrypoint.sh, but its settings and probes would not work.
COPY quorate.deb /tmp/
RUN groupadd --gid 1000 zookeeper \
 && useradd --uid 1000 --gid zookeeper --no-create-home zookeeper \
 && dpkg --path-include='/usr/share/doc/quorate/*' -i /tmp/quorate.deb && rm /tmp/quorate.deb \
 && install -d -o zookeeper -g zookeeper /data /datalog /logs . bin conf lib \
 && install -d -o zookeeper -g root -m 775 /conf \
 && ln -s /usr/bin/zk*.sh bin \
 && printf '#!/bin/bash\nexec quorate container "$@"\n' >/docker-entrypoint.sh \
 && printf '#!/bin/sh\necho "%s" >&2\nexit 2\n' >/entrypoint.sh \
      "Bitnami's chart cannot run Quorate. Use Quorate's chart with fromBitnami=true: see docs/operating/bitnami.md." \
 && chmod 755 /docker-entrypoint.sh /entrypoint.sh

# An agent without a configuration file listens only on loopback, which other containers cannot reach.
ENV CONSUL_CONFIG_DIR=/usr/share/quorate/agent
RUN mkdir -p $CONSUL_CONFIG_DIR && echo '{}' >$CONSUL_CONFIG_DIR/image.json

VOLUME ["/data", "/datalog", "/logs"]
EXPOSE 2181 2888 3888 8080
ENTRYPOINT ["/docker-entrypoint.sh"]
# Runs the server, also after a replaced entrypoint. Unlike zkServer.sh, it follows ZOO_CONF_DIR.
CMD ["quorate", "container"]
