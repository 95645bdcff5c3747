import { spawnSync } from 'node:child_process'
import { onTestFinished, vi } from 'vitest'
import { Child } from './child-process.ts'
import { freePorts } from './free-ports.ts'
import { MINIO_LOGIN } from './minio.ts'
import { testDirectory } from './test-directory.ts'

/** Returns the SeaweedFS command from MILLRACE_SEAWEEDFS or the PATH, or null if it is not installed. */
export function findSeaweedFs(): string | null {
  const command = process.env['MILLRACE_SEAWEEDFS'] ?? 'weed'
  return spawnSync(command, ['version']).status === 0 ? command : null
}

/**
 * Starts SeaweedFS with the bucket `backups` and the credentials `MINIO_LOGIN`, and resolves to its S3 endpoint. The
 * server stops when the test ends.
 */
export async function startSeaweedFs(command: string): Promise<string> {
  const directory = testDirectory()
  const portFlags = ['s3', 'master', 'volume', 'filer'].flatMap((name) => [
    `${name}.port`,
    `${name}.port.grpc`,
  ])
  const ports = await freePorts(portFlags.length)
  const args = [
    'server',
    `-dir=${directory}`,
    '-ip=127.0.0.1',
    '-ip.bind=127.0.0.1',
    '-master.telemetry=false',
    '-master.volumeSizeLimitMB=100',
    '-volume.max=20',
    '-volume.minFreeSpace=100MiB',
    '-s3',
    '-s3.port.iceberg=0',
    `-s3.localSocket=${directory}/s3.sock`,
    `-filer.localSocket=${directory}/filer.sock`,
    ...portFlags.map((flag, index) => `-${flag}=${ports[index]}`),
  ]
  const child = new Child(command, args, { directory, environment: MINIO_LOGIN })
  onTestFinished(async () => void (await child.kill('SIGKILL')))
  await child.waitFor('stderr', /Start Seaweed S3 API Server/, 90_000)
  const endpoint = `http://127.0.0.1:${ports[0]}`
  const { CreateBucketCommand, S3Client } = await import('@aws-sdk/client-s3')
  const credentials = {
    accessKeyId: MINIO_LOGIN.AWS_ACCESS_KEY_ID,
    secretAccessKey: MINIO_LOGIN.AWS_SECRET_ACCESS_KEY,
  }
  const client = new S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials })
  await vi.waitFor(() => client.send(new CreateBucketCommand({ Bucket: 'backups' })), 30_000)
  client.destroy()
  return endpoint
}
