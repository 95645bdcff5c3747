import { expect, it } from 'vitest'
import { systemEnvironment } from '../../base/environment.ts'
import { openObjectStore } from './open-store.ts'

it.for([
  ['s3://backups/east?endpoint_url=http://127.0.0.1:9000', "unknown parameter 'endpoint_url'"],
  ['s3://backups/east?endpoint=localhost:9000', 'invalid S3 endpoint'],
] as const)('rejects the location %s', async ([location, cause]) => {
  await expect(openObjectStore(location, {}, systemEnvironment)).rejects.toMatchObject({
    kind: 'rejected',
    message: expect.stringContaining(cause),
  })
})
