#!/bin/sh
# Runs nginx and php-fpm in the current directory, with a page that responds like the package testapp.
set -eu
root=$PWD
[ "$FAULT" != wrong-root ] || root=$PWD/public

cat >index.php <<END
<?php header("App-Version: $VERSION"); echo "$VERSION $HOST ", file_get_contents("php://input");
END

cat >fpm.conf <<END
[global]
error_log = $PWD/fpm.log
[www]
listen = $HOST:$PORT1
pm = static
pm.max_children = 2
END

cat >nginx.conf <<END
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
	access_log off;
	server {
		listen $HOST:$PORT0;
		location /health { return 200; }
		location / {
			include /etc/nginx/fastcgi_params;
			fastcgi_param SCRIPT_FILENAME $root/index.php;
			fastcgi_pass $HOST:$PORT1;
		}
	}
}
END

/usr/sbin/php-fpm8.2 --nodaemonize --allow-to-run-as-root --fpm-config fpm.conf &
until grep -qs 'ready to handle' fpm.log; do sleep 0.1; done
/usr/sbin/nginx -p "$PWD" -e stderr -c nginx.conf
