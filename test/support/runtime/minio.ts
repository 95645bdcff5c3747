import { spawnSync } from 'node:child_process'
import { Child } from './child-process.ts'
import { freePorts } from './free-ports.ts'
import { testDirectory } from './test-directory.ts'

const EXIT_SUCCESS = 0

/** Returns the MinIO command from MILLRACE_MINIO or the PATH, or null if it is not installed. */
export function findMinio(): string | null {
  const command = process.env['MILLRACE_MINIO'] ?? 'minio'
  return spawnSync(command, ['--version']).status === EXIT_SUCCESS ? command : null
}

/** The root credentials of the test server. */
export const MINIO_LOGIN = { AWS_ACCESS_KEY_ID: 'millrace', AWS_SECRET_ACCESS_KEY: 'millrace-test' } as const

/** A MinIO (S3-compatible) server process with the bucket `backups`. */
export class Minio {
  readonly endpoint: string
  readonly #child: Child

  private constructor(endpoint: string, child: Child) {
    this.endpoint = endpoint
    this.#child = child
  }

  static async start(command: string, directory = testDirectory()): Promise<Minio> {
    const [port, consolePort] = await freePorts(2)
    const address = `127.0.0.1:${port}`
    const args = ['server', directory, '--address', address, '--console-address', `127.0.0.1:${consolePort}`]
    const environment = {
      MINIO_UPDATE: 'off',
      MINIO_ROOT_USER: MINIO_LOGIN.AWS_ACCESS_KEY_ID,
      MINIO_ROOT_PASSWORD: MINIO_LOGIN.AWS_SECRET_ACCESS_KEY,
    }
    const child = new Child(command, args, { environment })
    await child.waitFor('stderr', /API: |WebUI: /)
    const endpoint = `http://${address}`
    const { CreateBucketCommand, S3Client } = await import('@aws-sdk/client-s3')
    const credentials = {
      accessKeyId: MINIO_LOGIN.AWS_ACCESS_KEY_ID,
      secretAccessKey: MINIO_LOGIN.AWS_SECRET_ACCESS_KEY,
    }
    const client = new S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials })
    await client.send(new CreateBucketCommand({ Bucket: 'backups' }))
    client.destroy()
    return new Minio(endpoint, child)
  }

  async stop(): Promise<void> {
    this.#child.process.kill('SIGKILL')
    await this.#child.exited
  }
}
