import type { HostingManifest } from '../../state-machine/service/define-service.ts'

/** The Redis keyspace. It has one partition, so that a transaction or script can use any keys. */
export const keyspaceManifest = {
  name: 'keyspace',
  partitionCount: 1,
  memoryWeight: 20,
  resourceTypes: [
    { name: 'key', description: 'Redis key', order: 6 },
    { name: 'channel', description: 'Redis pub/sub channel', order: 6 },
  ],
  memorySplit: { responses: 1, fences: 1, outbox: 0 },
} satisfies HostingManifest

declare module '../../security/model/access-control.ts' {
  interface ServiceResourceTypes {
    key: true
    channel: true
  }
}
