import { statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { ZERO_UUID } from '../../src/base/uuid.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { testDirectory } from '../../test/support/runtime/test-directory.ts'
import { pullLoad } from '../load/baseline-fetch-load.ts'
import { openConnection } from '../load/open-connections.ts'
import { produceLoad } from '../load/produce-load.ts'
import { prepareRequest, type Request } from '../load/wire-connection.ts'
import { nodeBaselineCommand, prepareBaseline, startBaseline } from './baseline-io-server.ts'

const folder = testDirectory()
const prepared = await prepareBaseline(folder)

const control = { ready: async () => {}, stopped: new Promise<void>(() => {}) }
const load = { recordBytes: 1024, batchRecords: 10, batches: 200 }

it.runIf('program' in prepared)('the C baseline stores acknowledged batches and serves fetches', async () => {
  const file = join(folder, 'kept')
  const server = await startBaseline((prepared as { program: string }).program, file)
  try {
    const produced = await produceLoad(
      {
        mode: 'produce',
        port: server.port,
        topic: 't',
        partitions: 1,
        connections: 1,
        inFlight: 32,
        ...load,
      },
      control,
    )
    expect(produced.bytes).toBe(1024 * 10 * 200)
    const { size } = statSync(file)
    expect(size).toBeGreaterThan(produced.bytes)
    expect(size).toBeLessThan(produced.bytes * 1.05)
    const pull = { mode: 'pull', port: server.port, inFlight: 4, responseBytes: 1024 * 1024 } as const
    const { bytes } = await pullLoad({ ...pull, bytes: 10e6 }, control)
    expect(bytes).toBeGreaterThanOrEqual(10e6)
  } finally {
    await server.stop()
  }
})

it.runIf('program' in prepared)(
  'the C baseline disconnects without writing on a checksum mismatch',
  async () => {
    const server = await startBaseline((prepared as { program: string }).program, join(folder, 'spoiled'))
    try {
      const connection = await openConnection(server.port)
      const closed = new Promise<void>((resolve) => connection.onClose(resolve))
      connection.send(corruptRequest(), () => {})
      await closed
      expect(statSync(join(folder, 'spoiled')).size).toBe(0)
    } finally {
      await server.stop()
    }
  },
)

it('the Node baseline stores acknowledged batches and disconnects on a checksum mismatch', async () => {
  const file = join(folder, 'on-node')
  const server = await startBaseline(nodeBaselineCommand(), file)
  try {
    const produced = await produceLoad(
      {
        mode: 'produce',
        port: server.port,
        topic: 't',
        partitions: 1,
        connections: 1,
        inFlight: 32,
        ...load,
      },
      control,
    )
    const { size } = statSync(file)
    expect(size).toBeGreaterThan(produced.bytes)
    expect(size).toBeLessThan(produced.bytes * 1.05)
    const connection = await openConnection(server.port)
    const closed = new Promise<void>((resolve) => connection.onClose(resolve))
    connection.send(corruptRequest(), () => {})
    await closed
    expect(statSync(file).size).toBe(size)
  } finally {
    await server.stop()
  }
})

it('reports that gcc is missing', async () => {
  vi.stubEnv('PATH', '/nonexistent')
  expect(await prepareBaseline(join(folder, 'none'))).toEqual({
    missing: 'gcc is not installed (apt-get install gcc)',
  })
  vi.unstubAllEnvs()
})

/** Builds a Produce request with one flipped bit in its record data. */
function corruptRequest(): Request {
  const batch = Buffer.from(
    encodeBatch({ records: [{ timestamp: 0, key: null, value: Buffer.alloc(100, 1) }] }),
  )
  batch[batch.length - 2]! ^= 1
  return prepareRequest('Produce', 9, {
    transactionalId: null,
    acks: -1,
    timeoutMs: 0,
    topicData: [{ name: 't', topicId: ZERO_UUID, partitionData: [{ index: 0, records: batch }] }],
  })
}
