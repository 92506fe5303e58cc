openapi: 3.1.0
info:
  title: Weather API
  version: "1"
  description: The current weather of any city. To try a request, enter one of your keys under Authentication.
servers:
  - url: /v1
security:
  - key: []
paths:
  /weather:
    get:
      tags: [Weather]
      summary: Get the current weather
      parameters:
        - name: city
          in: query
          required: true
          example: Lisbon
          schema:
            type: string
      responses:
        "200":
          description: The weather in the city.
          content:
            application/json:
              schema:
                type: object
                properties:
                  temperature:
                    type: number
                    description: In degrees Celsius.
                  sky:
                    type: string
                    enum: [clear, cloudy, rain]
        "401":
          description: The key is missing or has been revoked.
        "429":
          description: Your quota is used up.
components:
  securitySchemes:
    key:
      type: apiKey
      in: header
      name: X-API-Key
