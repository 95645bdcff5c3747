import { readdir, readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { dirname, extname, join } from 'node:path'
import { promisify } from 'node:util'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import { gatewayProblemResponse } from './problem.ts'

/** The operator's settings for a page. The caller must validate the origins and URLs. */
interface PageSettings {
  readonly branding?: Readonly<Record<'name' | 'logoUrl' | 'url', string | null>>
  /** The origins that may embed the page. Default: none. */
  readonly frameOrigins?: readonly string[]
}

function contentSecurityPolicy({ branding, frameOrigins = [] }: PageSettings): string {
  return [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    `img-src 'self'${branding?.logoUrl ? ` ${new URL(branding.logoUrl).origin}` : ''}`,
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'self'",
    `frame-ancestors ${frameOrigins.join(' ') || "'none'"}`,
    "require-trusted-types-for 'script'",
  ].join('; ')
}

const ACCEPTS_GZIP = /\bgzip\b(?! *; *q=0(?:\.0*)? *(?:,|$))/
const PAGE = 'index.html'
const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
}
const PUBLIC_ROUTE = { method: 'GET', requires: 'nothing', isUnlisted: true } as const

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
export function portalPageRoutes(settings: PageSettings): readonly HttpRoute[] {
  return pageRoutes('portal', '/', settings)
}

/** Returns the routes that serve a browser application at `path`. The first request reads its files. */
function pageRoutes(
  application: 'console' | 'portal',
  path: string,
  settings: PageSettings = {},
): readonly HttpRoute[] {
  let loading: Promise<ReadonlyMap<string, ConsoleFile>> | null = null
  async function handle({ parameters, headers }: HttpRequest): Promise<HttpResponse> {
    loading ??= readPageFiles(application, settings).catch((error: unknown) => {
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
async function readPageFiles(
  application: string,
  settings: PageSettings,
): Promise<ReadonlyMap<string, ConsoleFile>> {
  const directory = dirname(createRequire(import.meta.url).resolve(`#${application}/${PAGE}`))
  const gzip = promisify((await import('node:zlib')).gzip)
  const responses = new Map<string, ConsoleFile>()
  for (const name of await readdir(directory)) {
    const content = await readFile(join(directory, name))
    const plain = {
      status: 200,
      contentType: `${MEDIA_TYPES[extname(name)] ?? 'text/plain'}; charset=utf-8`,
      headers: {
        'cache-control': name === PAGE ? 'no-cache' : 'max-age=31536000, immutable',
        'content-security-policy': contentSecurityPolicy(settings),
        vary: 'accept-encoding',
      },
      body: name === PAGE ? withBranding(content, settings) : content,
    }
    const headers = { ...plain.headers, 'content-encoding': 'gzip' }
    responses.set(name, { plain, gzip: { ...plain, headers, body: await gzip(plain.body) } })
  }
  return responses
}

/** Adds the branding to a page, which can then show it without a valid link. Percent-encoding escapes all markup. */
function withBranding(page: Buffer, { branding }: PageSettings): Buffer {
  if (branding === undefined) return page
  const encoded = encodeURIComponent(JSON.stringify(branding))
  return Buffer.from(String(page).replace('<html', `<html data-branding="${encoded}"`))
}
