import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { createJwksSource } from './jwks-source.ts'

const BYTES_MAX = 128 * 1024
const NO_TRUSTSTORE = { get: () => null }

it('rereads a JWKS file on every call', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'key-set-'))
  const path = join(directory, 'keys of us.json')
  const source = createJwksSource(pathToFileURL(path).href, new ManualEnvironment(), NO_TRUSTSTORE)
  await expect(source()).rejects.toThrow('ENOENT')
  for (const text of ['one', 'zwölf']) {
    await writeFile(path, text)
    expect(await source()).toBe(text)
  }
  await writeFile(path, '\ufeff{}')
  expect(await source()).toBe('{}')
  await writeFile(path, '{}', 'utf16le')
  await expect(source()).rejects.toThrow('expected UTF-8')
  await writeFile(path, Buffer.alloc(BYTES_MAX + 1))
  await expect(source()).rejects.toThrow('larger than')
  await rm(directory, { recursive: true })
})

it('fetches a JWKS, and fails on a redirect, a timeout, or an oversized or truncated response', async () => {
  const environment = new ManualEnvironment()
  const paths: string[] = []
  let onHanging = (): void => {}
  const hanging = new Promise<void>((resolve) => {
    onHanging = resolve
  })
  const server = createServer(({ url }, response) => {
    paths.push(url!)
    if (url === '/keys') response.end('{"keys":[]}')
    else if (url === '/moved') response.writeHead(302, { location: '/keys' }).end()
    else if (url === '/large') response.end(Buffer.alloc(BYTES_MAX + 1))
    else if (url === '/cut')
      response.writeHead(200, { 'content-length': '9' }).write('1', () => response.destroy())
    else onHanging()
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const read = (path: string) =>
    createJwksSource(`http://127.0.0.1:${port}${path}`, environment, NO_TRUSTSTORE)()
  expect(await read('/keys')).toBe('{"keys":[]}')
  await expect(read('/moved')).rejects.toThrow('302')
  await expect(read('/large')).rejects.toThrow('larger than')
  await expect(read('/cut')).rejects.toThrow()
  const waiting = read('/silent')
  await hanging
  environment.advance(5_000)
  await expect(waiting).rejects.toThrow('did not respond')
  expect(paths).toEqual(['/keys', '/moved', '/large', '/cut', '/silent'])
  expect(environment.pendingTimers).toBe(0)
  server.closeAllConnections()
  await new Promise((resolve) => server.close(resolve))
})
