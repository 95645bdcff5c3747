import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import { CONNECT_BATCH_SIZE, openConnection } from './open-connections.ts'
import type { WireConnection } from './wire-connection.ts'
import type { IdleOutcome, IdleTask, LoadControl } from './wire-load-task-types.ts'

const METADATA_VERSION = 9

/** Opens idle connections. When stopped, counts how many of them still respond. */
export async function idleLoad(task: IdleTask, control: LoadControl): Promise<IdleOutcome> {
  const connections: WireConnection[] = []
  let refused = 0
  for (let from = 0; from < task.connections; from += CONNECT_BATCH_SIZE) {
    const count = Math.min(CONNECT_BATCH_SIZE, task.connections - from)
    const opened = await Promise.allSettled(Array.from({ length: count }, () => openOne(task.port)))
    for (const result of opened) {
      if (result.status === 'fulfilled') connections.push(result.value)
      else refused++
    }
  }
  await control.ready()
  await control.stopped
  let held = 0
  for (let from = 0; from < connections.length; from += CONNECT_BATCH_SIZE) {
    const results = await Promise.allSettled(
      connections.slice(from, from + CONNECT_BATCH_SIZE).map(requestMetadata),
    )
    held += results.filter(({ status }) => status === 'fulfilled').length
  }
  return { held, refused }
}

async function openOne(port: number): Promise<WireConnection> {
  const connection = await openConnection(port)
  await requestMetadata(connection)
  return connection
}

async function requestMetadata(connection: WireConnection): Promise<void> {
  if (connection.isClosed) throw new Error('closed')
  await connection.call('Metadata', METADATA_VERSION, { ...defaultMetadataRequest(), topics: [] })
}
