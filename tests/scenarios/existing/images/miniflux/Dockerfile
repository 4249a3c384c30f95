# The vendor's image is Alpine with the program. This one has BusyBox too.
FROM scratch
ADD root.tar /
RUN ["/bin/busybox", "sh", "-ec", "/bin/busybox --install -s /bin; mkdir -p /tmp; chmod 1777 /tmp; echo nobody:x:65534:65534::/:/bin/false >/etc/passwd"]
COPY release /usr/bin/miniflux
ARG VERSION
LABEL org.opencontainers.image.title=Miniflux org.opencontainers.image.version=$VERSION
ENV LISTEN_ADDR=0.0.0.0:8080
EXPOSE 8080
USER 65534
CMD ["/usr/bin/miniflux"]
