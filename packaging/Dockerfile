# A drop-in replacement for the `zookeeper` image, with the same variables, directories, ports, user
# and scripts.
#
#   cargo xtask package
#   docker build -f packaging/Dockerfile -t quorate target/package
FROM debian:bookworm-slim

ENV ZOO_CONF_DIR=/conf ZOO_DATA_DIR=/data ZOO_DATA_LOG_DIR=/datalog ZOO_LOG_DIR=/logs ZOOCFGDIR=/conf
COPY quorate.deb /tmp/
RUN groupadd --gid 1000 zookeeper \
 && useradd --uid 1000 --gid zookeeper --no-create-home zookeeper \
 && dpkg -i /tmp/quorate.deb && rm /tmp/quorate.deb \
 && install -d -o zookeeper -g zookeeper /conf /data /datalog /logs

VOLUME ["/data", "/datalog", "/logs"]
EXPOSE 2181 2888 3888 8080
ENTRYPOINT ["quorate", "container"]
