/*
 * Load this file with `node --import` to make a Linux process report the platform in MILLRACE_TEST_PLATFORM. It also
 * hides what a Mac without a compiler lacks. The kernel and the prebuilt native packages remain those of Linux.
 */
import fs from 'node:fs'
import Module, { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'

const COMPILED_PACKAGES = ['fs-ext', 'lz4']
const PATH_FUNCTIONS = ['exists', 'open', 'readFile', 'readdir', 'readlink', 'stat']

type Call = (...args: unknown[]) => unknown

function intercept(
  owner: object,
  name: string,
  replacement: (original: Call, args: unknown[]) => unknown,
): void {
  const original = Reflect.get(owner, name) as Call | undefined
  if (original) Reflect.set(owner, name, (...args: unknown[]) => replacement(original.bind(owner), args))
}

// A package selects its native binary while it loads, so it then needs the real platform.
const realPlatform = process.platform
let loadDepth = 0
Object.defineProperty(process, 'platform', {
  get: () => (loadDepth > 0 ? realPlatform : process.env['MILLRACE_TEST_PLATFORM']),
})
intercept(Module, '_load', (load, args) => {
  if (COMPILED_PACKAGES.includes(String(args[0]))) throw new Error(`Cannot find module '${args[0]}'`)
  loadDepth++
  try {
    return load(...args)
  } finally {
    loadDepth--
  }
})

for (const owner of [fs, fs.promises])
  for (const name of PATH_FUNCTIONS.flatMap((each) => [each, `${each}Sync`]))
    intercept(owner, name, (call, [path, ...rest]) =>
      call(/^\/(proc|sys)\//.test(String(path)) ? `/missing${path}` : path, ...rest),
    )

// macOS uses nearly all free memory for caches.
os.freemem = () => 64 * 1024 * 1024
syncBuiltinESMExports()
