import { readdir, readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { dirname, extname, join } from 'node:path'
import type { HttpResponse, HttpRoute } from '../../extensions/api/http-route.ts'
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

const PAGE = 'index.html'
const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
}
const PUBLIC_ROUTE = { method: 'GET', requires: 'nothing', isUnlisted: true } as const

/** Returns the routes that serve the web console at `/console/`. The first request reads its files. */
export function consoleRoutes(): readonly HttpRoute[] {
  let loading: Promise<ReadonlyMap<string, HttpResponse>> | null = null
  async function serve(name: string): Promise<HttpResponse> {
    loading ??= readConsoleFiles().catch((error: unknown) => {
      loading = null
      throw error
    })
    return (await loading).get(name) ?? gatewayProblemResponse('not-found', 'the console has no such file')
  }
  // The location is relative, so that it works below a proxy's path prefix.
  const redirect = () => ({
    status: 302,
    contentType: 'text/plain',
    headers: { location: 'console/' },
    body: '',
  })
  return [
    { ...PUBLIC_ROUTE, path: '/', isPlain: true, handle: redirect },
    { ...PUBLIC_ROUTE, path: '/console', isPlain: true, handle: redirect },
    { ...PUBLIC_ROUTE, path: '/console/', isPlain: true, handle: () => serve(PAGE) },
    {
      ...PUBLIC_ROUTE,
      path: '/console/assets/:name',
      handle: ({ parameters }) => serve(String(parameters['name'])),
    },
  ]
}

/** Reads the output of scripts/bundle-console.ts. `imports` in package.json maps the path. */
async function readConsoleFiles(): Promise<ReadonlyMap<string, HttpResponse>> {
  const directory = dirname(createRequire(import.meta.url).resolve(`#console/${PAGE}`))
  const responses = new Map<string, HttpResponse>()
  for (const name of await readdir(directory))
    responses.set(name, {
      status: 200,
      contentType: `${MEDIA_TYPES[extname(name)] ?? 'text/plain'}; charset=utf-8`,
      headers: {
        'cache-control': name === PAGE ? 'no-cache' : 'max-age=31536000, immutable',
        'content-security-policy': CONTENT_SECURITY_POLICY,
      },
      body: await readFile(join(directory, name)),
    })
  return responses
}
