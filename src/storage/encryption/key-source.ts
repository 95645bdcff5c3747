import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { systemEnvironment } from '../../base/environment.ts'
import { decodeText } from '../../base/text.ts'
import { type FileSystem, withFile } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { parseEncryptionKey } from '../objects/encrypted-store.ts'

const TEXT_BYTES_MAX = 4096
const COMMAND_MS_MAX = 60_000

/** A file or a shell command with the operator's keys, one per line. The first is the current key. */
export type KeySource = { readonly file: string } | { readonly command: string }

/**
 * Reads the operator's keys. Errors omit the command line and all its output, because they can contain a secret.
 * @throws StorageError `unsupported-format`
 */
export async function readKeys(
  fileSystem: FileSystem,
  source: KeySource,
  signal?: AbortSignal,
): Promise<Buffer[]> {
  const isPath = 'file' in source && parseEncryptionKey(source.file) === null
  const name =
    'file' in source ? `encryption key file${isPath ? ` ${source.file}` : ''}` : 'encryption key command'
  const fail = (reason: string): never => {
    throw new StorageError('unsupported-format', name, reason)
  }
  const text = await ('file' in source
    ? readStart(fileSystem, source.file).then(
        (bytes) => decodeText(bytes, 'the file', fail),
        ({ kind }: StorageError) =>
          fail(
            kind === 'missing'
              ? 'the file does not exist'
              : 'cannot read the file: check its type and permissions',
          ),
      )
    : runCommand(source.command, signal).catch(({ message }: Error) => fail(message)))
  const keys = text.trim().split(/\s+/).map(parseEncryptionKey)
  if (text.length > TEXT_BYTES_MAX || keys.includes(null))
    fail(
      "expected one key per line: 32 bytes in base64 or hex, such as the output of 'openssl rand -base64 32'",
    )
  return keys as Buffer[]
}

function readStart(fileSystem: FileSystem, path: string): Promise<Buffer> {
  const buffer = Buffer.alloc(TEXT_BYTES_MAX + 1)
  return withFile(fileSystem, path, 'read', async (file) => buffer.subarray(0, await file.read(buffer, 0)))
}

/** The command gets its own process group, so that one that hangs at every reload leaves no processes behind. */
async function runCommand(command: string, signal: AbortSignal | undefined): Promise<string> {
  // The error of `spawn` would quote the command.
  if (command.includes('\0')) throw new Error('contains a null byte')
  const child = spawn(command, { shell: true, detached: true, stdio: ['ignore', 'pipe', 'ignore'] })
  const stop = new AbortController()
  const abort = () => stop.abort()
  const timer = systemEnvironment.setTimer(COMMAND_MS_MAX, abort)
  signal?.addEventListener('abort', abort)
  let text = ''
  child.stdout?.setEncoding('latin1').on('data', (part: string) => {
    text += part
    if (text.length > TEXT_BYTES_MAX) abort()
  })
  let reason: string
  try {
    const [code, signalName] = await once(child, 'close', { signal: stop.signal })
    if (code === 0) return text
    reason = `exited with code ${code ?? signalName}`
  } catch (error) {
    reason = stop.signal.aborted
      ? `did not print at most ${TEXT_BYTES_MAX} bytes and exit within ${COMMAND_MS_MAX / 1000} s`
      : `failed to start (${(error as NodeJS.ErrnoException).code})`
    child.stdout?.destroy()
    try {
      process.kill(-child.pid!, 'SIGKILL')
    } catch {
      // The group has no processes.
    }
  } finally {
    timer.cancel()
    signal?.removeEventListener('abort', abort)
  }
  throw new Error(`${reason}: run it in a shell to see its output`)
}
