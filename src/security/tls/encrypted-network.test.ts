import { randomBytes } from 'node:crypto'
import { expect, it, onTestFinished } from 'vitest'
import { inlineStore, tlsMaterial, tlsOptions } from '../../../test/support/data/tls-material.ts'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { NetworkConnection } from '../../base/network.ts'
import { encryptedNetwork } from '../../base/node-network.ts'
import { TlsTerminator } from './tls-terminator.ts'

/** Reads `byteLength` bytes into buffers whose size does not match the TLS records. */
function read(connection: NetworkConnection, byteLength: number): Promise<Buffer> {
  const received = Buffer.alloc(byteLength + 1)
  let end = 0
  return new Promise((resolve, reject) =>
    connection.start({
      nextBuffer: () => received.subarray(end, end + 5000),
      onRead: (count) => {
        end += count
        if (end === byteLength) resolve(received.subarray(0, end))
      },
      onClose: reject,
    }),
  )
}

it('delivers all bytes in order, including those that arrived before the reader was attached', async () => {
  const { server, authority } = await tlsMaterial()
  const terminator = await TlsTerminator.open({
    name: 'PEER',
    options: tlsOptions({
      ...inlineStore(server),
      'ssl.truststore.certificates': authority.certificate,
      'ssl.client.auth': 'required',
    }),
    environment: new ManualEnvironment(),
    logger: recordingLogger('info').logger,
  })
  const network = encryptedNetwork(terminator)
  const pieces = [9, 40_000, 20, 1_000_000, 300_000, 5].map((length) => randomBytes(length))
  const sent = Buffer.concat(pieces)
  let onReceived: (bytes: Promise<Buffer>) => void
  const received = new Promise<Buffer>((resolve) => {
    onReceived = resolve
  })
  const listener = await network.listen('127.0.0.1', 0, (accepted) => {
    onTestFinished(() => accepted.destroy())
    accepted.write(pieces.slice(0, 2), () => {})
    accepted.write(pieces.slice(2), () => {})
    onReceived(read(accepted, sent.length))
  })
  const dialed = await network.connect('127.0.0.1', listener.port, 10_000)
  onTestFinished(() => {
    dialed.destroy()
    terminator.close()
    return listener.close()
  })

  await new Promise<void>((resolve) => dialed.write(pieces, resolve))
  expect((await received).equals(sent)).toBe(true)
  expect((await read(dialed, sent.length)).equals(sent)).toBe(true)
})
