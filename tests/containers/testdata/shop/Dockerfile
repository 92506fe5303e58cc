# The application of the manual. It responds with its host name.
FROM busybox:1.37
STOPSIGNAL SIGKILL
CMD hostname >/tmp/index.html && exec httpd -f -p 3000 -h /tmp
