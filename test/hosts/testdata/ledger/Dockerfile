FROM python
COPY app.py /app/
CMD ["python3", "/app/app.py"]
