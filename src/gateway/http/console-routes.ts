import { readdir, readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { dirname, extname, join } from 'node:path'
import { promisify } from 'node:util'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import { gatewayProblemResponse } from './problem.ts'

const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'self'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join('; ')

const ACCEPTS_GZIP = /\bgzip\b(?! *; *q=0(?:\.0*)? *(?:,|$))/
const PAGE = 'index.html'
const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
}
const PUBLIC_ROUTE = { method: 'GET', requires: 'nothing', isUnlisted: true, isPlain: true } as const

type ConsoleFile = Readonly<Record<'plain' | 'gzip', HttpResponse>>

/** Returns the routes that serve the web console at `/console/`. */
export function consoleRoutes(): readonly HttpRoute[] {
  // The location is relative, so that it works below a proxy's path prefix.
  const redirect = () => ({
    status: 302,
    contentType: 'text/plain',
    headers: { location: 'console/' },
    body: '',
  })
  return [
    { ...PUBLIC_ROUTE, path: '/', handle: redirect },
    { ...PUBLIC_ROUTE, path: '/console', handle: redirect },
    ...pageRoutes('console', '/console/'),
  ]
}

/** Returns the routes that serve the page of the webhook portal at `/`. */
export function portalPageRoutes(): readonly HttpRoute[] {
  return pageRoutes('portal', '/')
}

/** Returns the routes that serve a browser application at `path`. The first request reads its files. */
function pageRoutes(application: 'console' | 'portal', path: string): readonly HttpRoute[] {
  let loading: Promise<ReadonlyMap<string, ConsoleFile>> | null = null
  async function handle({ parameters, headers }: HttpRequest): Promise<HttpResponse> {
    loading ??= readPageFiles(application).catch((error: unknown) => {
      loading = null
      throw error
    })
    const file = (await loading).get(String(parameters['file'] ?? PAGE))
    const encoding = ACCEPTS_GZIP.test(headers?.['accept-encoding'] ?? '') ? 'gzip' : 'plain'
    return file?.[encoding] ?? gatewayProblemResponse('not-found', `the ${application} has no such file`)
  }
  return [
    { ...PUBLIC_ROUTE, path, handle },
    { ...PUBLIC_ROUTE, path: `${path}assets/:file`, handle },
  ]
}

/** Reads the output of scripts/bundle-console.ts. `imports` in package.json maps the path. */
async function readPageFiles(application: string): Promise<ReadonlyMap<string, ConsoleFile>> {
  const directory = dirname(createRequire(import.meta.url).resolve(`#${application}/${PAGE}`))
  const gzip = promisify((await import('node:zlib')).gzip)
  const responses = new Map<string, ConsoleFile>()
  for (const name of await readdir(directory)) {
    const plain = {
      status: 200,
      contentType: `${MEDIA_TYPES[extname(name)] ?? 'text/plain'}; charset=utf-8`,
      headers: {
        'cache-control': name === PAGE ? 'no-cache' : 'max-age=31536000, immutable',
        'content-security-policy': CONTENT_SECURITY_POLICY,
        vary: 'accept-encoding',
      },
      body: await readFile(join(directory, name)),
    }
    const headers = { ...plain.headers, 'content-encoding': 'gzip' }
    responses.set(name, { plain, gzip: { ...plain, headers, body: await gzip(plain.body) } })
  }
  return responses
}
