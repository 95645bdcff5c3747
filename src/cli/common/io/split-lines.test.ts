import { expect, it } from 'vitest'
import { readTextLines, splitChunks } from './split-lines.ts'

async function* inChunks(bytes: Buffer, chunkBytes: number): AsyncGenerator<Buffer> {
  for (let start = 0; start < bytes.length; start += chunkBytes)
    yield bytes.subarray(start, start + chunkBytes)
}

async function read(bytes: Buffer, chunkBytes: number, lines: string[] = []): Promise<string[]> {
  for await (const line of readTextLines(inChunks(bytes, chunkBytes), 'stdin')) lines.push(line)
  return lines
}

it.each([1, 2, 3, 4, 5, 100])(
  'reads byte order marks, characters and line ends that span chunks of %i bytes',
  async (size) => {
    const text = Buffer.from('\ufeffü😀\r\n\r\n\ufeff€\ra\n\n😀')
    expect(await read(text, size)).toEqual(['ü😀', '', '\ufeff€', 'a', '', '😀'])
  },
)

it.each([
  ['Windows-1252', Buffer.from('café\n', 'latin1')],
  ['UTF-16', Buffer.from('ann\n', 'utf16le')],
  ['a truncated character', Buffer.from('mü').subarray(0, 2)],
  ['bytes that continue no character', Buffer.alloc(9, 0x80)],
])('rejects %s before it yields the line', async (_form, bytes) => {
  for (const size of [1, 2, 100]) {
    const lines: string[] = []
    await expect(read(bytes, size, lines)).rejects.toThrow('cannot read stdin: expected UTF-8 text')
    expect(lines).toEqual([])
  }
})

it('yields once for each chunk, and copies only the lines that span chunks', async () => {
  const bytes = Buffer.alloc(100, 'line\n')
  const groups: Buffer[][] = []
  for await (const lines of splitChunks(inChunks(bytes, 52))) groups.push(lines)
  expect(groups.map(({ length }) => length)).toEqual([10, 10])
  expect(groups.flat().filter(({ buffer }) => buffer !== bytes.buffer)).toHaveLength(1)
})
