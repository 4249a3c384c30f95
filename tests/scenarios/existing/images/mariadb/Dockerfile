FROM scratch
ADD root.tar /
COPY docker-entrypoint.sh /usr/local/bin/
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8
RUN install -d -o mysql -g mysql -m 1777 /run/mysqld \
 && sed -i '/^bind-address/d' /etc/mysql/mariadb.conf.d/50-server.cnf \
 && printf '[mariadbd]\nhost-cache-size = 0\nskip-name-resolve\n' >/etc/mysql/mariadb.conf.d/05-container.cnf
VOLUME /var/lib/mysql
EXPOSE 3306
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["mariadbd"]
