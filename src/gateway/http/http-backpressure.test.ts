import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { expect, it, onTestFinished } from 'vitest'
import { inlineStore, tlsMaterial, tlsOptions } from '../../../test/support/data/tls-material.ts'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { jsonResponse } from '../../endpoint/http-route.ts'
import { TlsTerminator } from '../../security/tls/tls-terminator.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const common = { environment: systemEnvironment, logger: silentLogger }

async function openTls(): Promise<TlsTerminator> {
  const { server } = await tlsMaterial()
  return TlsTerminator.open({ ...common, name: 'HTTPS', options: tlsOptions(inlineStore(server)) })
}

it.each([false, true])(
  'serves a large request that arrives behind an unsent response (TLS: %s)',
  async (isTls) => {
    let servedCount = 0
    const routes = new HttpRoutes()
    // The first response exceeds the kernel's socket buffers.
    const handle = () => jsonResponse(200, { text: 'x'.repeat(servedCount++ === 0 ? 12_000_000 : 1) })
    routes.add({ method: 'POST', path: '/', body: {}, requires: 'authentication', handle })
    const listener = await HttpListener.open({
      ...LISTENER_OPTIONS,
      ...common,
      routes,
      connectionsMax: 4,
      bodyBytesMax: 1_000_000,
      isRouterPreloaded: true,
      encryption: isTls ? await openTls() : null,
    })
    onTestFinished(() => listener.close(0))
    const address = { host: '127.0.0.1', port: listener.port }
    const client = isTls ? connectTls({ ...address, rejectUnauthorized: false }) : connect(address)
    const post = (body: string, connection: string) =>
      client.write(
        `POST / HTTP/1.1\r\nhost: localhost\r\nconnection: ${connection}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`,
      )

    post('{}', 'keep-alive')
    await until(() => servedCount === 1)
    post(JSON.stringify({ text: 'y'.repeat(120_000) }), 'close')
    const chunks: Buffer[] = []
    await once(
      client.on('data', (chunk: Buffer) => chunks.push(chunk)),
      'close',
    )

    expect(String(Buffer.concat(chunks)).match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 200'])
  },
)
