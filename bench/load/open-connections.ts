import { WireConnection } from './wire-connection.ts'

const API_VERSIONS_VERSION = 3
const SOFTWARE = { clientSoftwareName: 'bench', clientSoftwareVersion: '1' }

/** Connections opened concurrently. Stays below the default listen backlog. */
export const CONNECT_BATCH_SIZE = 40

/** Connects and sends ApiVersions, because a broker may close a connection that sends nothing. */
export async function openConnection(port: number): Promise<WireConnection> {
  const connection = await WireConnection.open(port)
  await connection.call('ApiVersions', API_VERSIONS_VERSION, SOFTWARE)
  return connection
}

/** Opens `count` connections in batches. */
export async function openAll(port: number, count: number): Promise<WireConnection[]> {
  const connections: WireConnection[] = []
  while (connections.length < count) {
    const more = Math.min(CONNECT_BATCH_SIZE, count - connections.length)
    connections.push(...(await Promise.all(Array.from({ length: more }, () => openConnection(port)))))
  }
  return connections
}
