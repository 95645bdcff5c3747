import { readdirSync, renameSync, writeFileSync } from 'node:fs'
import { getHeapCodeStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { isMainThread } from 'node:worker_threads'

// Preloaded into each broker of the soak test. On SIGURG it collects garbage and writes the usage of the
// process to a file.
const path = process.env['SOAK_USAGE_FILE']
if (path !== undefined && isMainThread) {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc') as () => void
  process.on('SIGURG', () => {
    collectGarbage()
    collectGarbage()
    const { heapUsed } = process.memoryUsage()
    // V8 keeps compiling for minutes, which would hide a small leak.
    const code = getHeapCodeStatistics()
    const heapBytes = heapUsed - code.code_and_metadata_size - code.bytecode_and_metadata_size
    const usage = { heapBytes, descriptors: readdirSync('/dev/fd').length }
    writeFileSync(`${path}.tmp`, JSON.stringify(usage))
    renameSync(`${path}.tmp`, path)
  })
}
