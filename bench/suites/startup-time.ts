import { writeFile } from 'node:fs/promises'
import { ZERO_UUID } from '../../src/base/uuid.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { parseResponse, prepareRequest, type Request, WireConnection } from '../load/wire-connection.ts'
import { type RunningPeer, settleDisk } from '../systems/running-broker.ts'

const VERSION = 9
const RETRY_MS = 2
const START_MS_MAX = 120_000
const ACK_MS_MAX = 5_000
const DROP_CACHES = '/proc/sys/vm/drop_caches'

/** Drops the page cache, which requires root. Returns whether it succeeded. */
export async function dropCaches(): Promise<boolean> {
  await settleDisk()
  return await writeFile(DROP_CACHES, '3').then(
    () => true,
    () => false,
  )
}

/**
 * Restarts a stopped broker while retrying a Produce request. Returns the ms from launch to the first
 * acknowledgement.
 */
export async function startToFirstAck(peer: RunningPeer, port: number, topic: string): Promise<number> {
  const request = oneRecord(topic)
  const startMs = performance.now()
  const starting = peer.restart(port)
  starting.catch(() => {})
  while (!(await tryToProduce(port, request))) {
    if (performance.now() - startMs > START_MS_MAX)
      throw new Error(`${peer.contender.name} did not start in time`)
    await sleep(RETRY_MS)
  }
  const ms = performance.now() - startMs
  await starting
  return ms
}

function oneRecord(topic: string): Request {
  const records = encodeBatch({
    records: [{ timestamp: Date.now(), key: null, value: Buffer.from('first') }],
  })
  return prepareRequest('Produce', VERSION, {
    transactionalId: null,
    acks: -1,
    timeoutMs: ACK_MS_MAX,
    topicData: [{ name: topic, topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
  })
}

async function tryToProduce(port: number, request: Request): Promise<boolean> {
  const connection = await WireConnection.open(port).catch(() => null)
  if (connection === null) return false
  return await new Promise<boolean>((resolve) => {
    const settle = (isAcknowledged: boolean): void => {
      connection.close()
      resolve(isAcknowledged)
    }
    connection.send(
      request,
      (frame) => settle(errorCodeOf(frame) === 0),
      () => settle(false),
    )
  })
}

function errorCodeOf(frame: Buffer): number {
  return parseResponse('Produce', VERSION, frame).responses[0]!.partitionResponses[0]!.errorCode
}
