FROM python:3.13-slim
RUN pip install --no-cache-dir gunicorn==23.0.0 psycopg2-binary==2.9.10 redis==5.2.1
WORKDIR /app
COPY --chown=65534 *.py entrypoint.sh ./
USER 65534
ENTRYPOINT ["sh", "entrypoint.sh"]
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "--workers", "2", "shop:app"]
