import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'

const PREFIX = '/tools/millrace'

/** Starts a proxy that serves the target below `url` and rewrites Host. Every other path is an empty page. */
export async function startProxy(targetUrl: () => string) {
  const server = createServer((incoming, outgoing) => {
    const { url = '', method } = incoming
    if (!url.startsWith(PREFIX)) return void outgoing.setHeader('content-type', 'text/html').end()
    const target = new URL(targetUrl() + url.slice(PREFIX.length))
    const headers = { ...incoming.headers, host: target.host }
    const forwarded = request(target, { method, headers }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode!, response.headers)),
    )
    incoming.pipe(forwarded).on('error', () => outgoing.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return { origin, url: origin + PREFIX, close: () => server.close().closeAllConnections() }
}
