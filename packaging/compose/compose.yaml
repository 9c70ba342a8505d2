# MySQL, Doris and millstream on one machine, for trying millstream. See docs/getting-started.md.
# Give Docker 12 GiB of memory: the FE's heap alone is 8 GiB.
# Not for production: the root passwords are empty or in this file, and `docker compose down` deletes all data.
name: millstream

x-doris-environment: &doris-environment
  FE_SERVERS: fe1:172.16.80.2:9010
  # Older images ignore it, and their scripts need root without a password. Newer ones reject a remote root without one.
  DORIS_ROOT_PASSWORD: &doris-root-password quickstart
  # The images' JDK fails at startup if /proc/cgroups does not list `memory`, as on recent kernels.
  JAVA_TOOL_OPTIONS: -XX:-UseContainerSupport
  # Doris does not start with a proxy, and Compose passes on those of Docker's own configuration.
  http_proxy: ""
  https_proxy: ""
  HTTP_PROXY: ""
  HTTPS_PROXY: ""

services:
  mysql:
    image: mysql:8.4
    command: [--gtid-mode=ON, --enforce-gtid-consistency=ON]
    environment:
      MYSQL_ALLOW_EMPTY_PASSWORD: "yes"
    volumes:
      - ./mysql.sql:/docker-entrypoint-initdb.d/shop.sql:ro
    healthcheck:
      # The server accepts TCP connections only after it has run the SQL file.
      test: [CMD, mysql, --host=127.0.0.1, --user=root, --execute=SELECT 1]
      interval: 3s
      retries: 100

  # The Doris images identify nodes by IP address, so these two have fixed addresses.
  fe:
    image: apache/doris:fe-${DORIS_VERSION:-4.1.5}
    hostname: fe
    environment:
      <<: *doris-environment
      FE_ID: "1"
    restart: unless-stopped
    healthcheck:
      # The FE opens its SQL port when it is ready.
      test: [CMD, bash, -c, "exec 3<>/dev/tcp/127.0.0.1/9030"]
      interval: 3s
      retries: 200
    ports:
      - 127.0.0.1:8030:8030
      - 127.0.0.1:9030:9030
    networks:
      default:
        ipv4_address: 172.16.80.2

  be:
    image: apache/doris:be-${DORIS_VERSION:-4.1.5}
    hostname: be
    environment:
      <<: *doris-environment
      BE_ADDR: 172.16.80.3:9050
    # The image exits unless the BE has joined the cluster within a minute. If the BE dies, it exits with 0.
    restart: unless-stopped
    depends_on:
      fe:
        condition: service_healthy
    networks:
      default:
        ipv4_address: 172.16.80.3

  # Waits until Doris can store a table, creates the user, and exits. The MySQL image provides the client.
  doris-setup:
    image: mysql:8.4
    entrypoint: [bash, /doris-setup.sh]
    environment:
      DORIS_ROOT_PASSWORD: *doris-root-password
    volumes:
      - ./doris-setup.sh:/doris-setup.sh:ro
    depends_on: [be]

  millstream:
    build:
      context: ../..
      dockerfile: packaging/compose/Dockerfile
    environment:
      MYSQL_PASSWORD: quickstart
      DORIS_PASSWORD: quickstart
    volumes:
      - ./millstream.toml:/millstream/millstream.toml:ro
    ports:
      - 127.0.0.1:9870:9870
    stop_grace_period: 30s
    depends_on:
      mysql:
        condition: service_healthy
      doris-setup:
        condition: service_completed_successfully

networks:
  default:
    ipam:
      config:
        # Docker gives its other networks addresses from 172.17.0.0 upward, so none of them overlaps this one.
        # The other containers get addresses from the upper half, so they cannot take the fixed ones.
        - subnet: 172.16.80.0/24
          ip_range: 172.16.80.128/25
          gateway: 172.16.80.1
