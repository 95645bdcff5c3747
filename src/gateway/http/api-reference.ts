import { readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { VERSION } from '../../base/version.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'

/** Restricts the API reference page to loading code from, and sending requests to, this listener. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  'img-src data:',
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ')

// All URLs are relative, so that a reverse proxy can add a path prefix.
const PAGE_HTML = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Millrace HTTP API</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="docs/swagger-ui.css?v=${VERSION}">
<noscript>This page needs JavaScript. The same content is in <a href="openapi.json">/openapi.json</a>.</noscript>
<div id="reference"></div>
<script src="docs/swagger-ui-bundle.js?v=${VERSION}"></script>
<script src="docs/start.js?v=${VERSION}"></script>
</html>
`

// Without `validatorUrl: null`, Swagger UI would send the document's URL to validator.swagger.io.
const START_SCRIPT = `fetch('openapi.json').then(async (response) => SwaggerUIBundle({
  spec: { ...(await response.json()), servers: [{ url: new URL('.', location).href }] },
  dom_id: '#reference',
  validatorUrl: null,
  deepLinking: true,
  tryItOutEnabled: true,
  defaultModelsExpandDepth: 0,
}))
`

const PUBLIC_ROUTE = { method: 'GET', requires: 'nothing' } as const

/** Returns the routes of the interactive API reference at `/docs`: a Swagger UI page and its assets. */
export function apiReferenceRoutes(): readonly HttpRoute[] {
  return [
    {
      ...PUBLIC_ROUTE,
      path: '/docs',
      operation: 'getDocs',
      summary: 'Open the interactive API reference',
      description: 'Returns a web page where you can browse this API and send requests to the broker.',
      responseSchemas: {
        200: {
          type: 'string',
          contentMediaType: 'text/html',
          description: 'The interactive API reference, as an HTML page.',
        },
      },
      example: { response: '<!doctype html>...' },
      handle: () => ({
        status: 200,
        contentType: 'text/html; charset=utf-8',
        headers: { 'content-security-policy': CONTENT_SECURITY_POLICY },
        body: PAGE_HTML,
      }),
    },
    assetRoute('start.js', 'text/javascript', async () => Buffer.from(START_SCRIPT)),
    assetRoute('swagger-ui-bundle.js', 'text/javascript', readSwaggerUi),
    assetRoute('swagger-ui.css', 'text/css', readSwaggerUi),
  ]
}

/** Serves a static file. The first request loads it, and later requests share the same buffer. */
function assetRoute(name: string, mediaType: string, load: (name: string) => Promise<Buffer>): HttpRoute {
  let loading: Promise<Buffer> | null = null
  return {
    ...PUBLIC_ROUTE,
    path: `/docs/${name}`,
    isUnlisted: true,
    async handle() {
      loading ??= load(name).catch((error: unknown) => {
        loading = null
        throw error
      })
      return {
        status: 200,
        contentType: `${mediaType}; charset=utf-8`,
        headers: { 'cache-control': 'max-age=3600' },
        body: await loading,
      }
    },
  }
}

/**
 * Reads a file that scripts/bundle.ts copied from swagger-ui-dist. `imports` in package.json maps the path.
 */
async function readSwaggerUi(name: string): Promise<Buffer> {
  return readFile(createRequire(import.meta.url).resolve(`#swagger-ui/${name}`))
}
