# The official image's variant "static image / updates via redeploy": Apache serves the image's own code, and not a copy in the volume.
FROM scratch
ADD root.tar /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
COPY docker-entrypoint.sh apache2-foreground /usr/local/bin/
RUN sed -i 's|/var/www/html|/usr/src/wordpress|; s|Directory /var/www/|Directory /usr/src/wordpress|' /etc/apache2/apache2.conf /etc/apache2/sites-available/* \
 && ln -sf /dev/stderr /var/log/apache2/error.log && ln -sf /dev/stdout /var/log/apache2/access.log \
 && rm /var/www/html/index.html && install -d -o www-data -g www-data -m 1777 /var/www/html
ADD release /usr/src/
WORKDIR /usr/src/wordpress
COPY wp-config-docker.php ./
RUN ln -s wp-config-docker.php wp-config.php && install -d -o www-data -g www-data wp-content/uploads
VOLUME /var/www/html
EXPOSE 80
STOPSIGNAL SIGWINCH
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["apache2-foreground"]
