import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { Browser } from 'playwright-core'

/** The path of Chromium, from MILLRACE_CHROMIUM or PATH. Undefined if it is not installed. */
export const CHROMIUM_PATH =
  process.env['MILLRACE_CHROMIUM'] ??
  (process.env['PATH'] ?? '')
    .split(delimiter)
    .flatMap((directory) =>
      ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'].map((name) =>
        join(directory, name),
      ),
    )
    .find((path) => existsSync(path))

export const CHROMIUM_MISSING = 'Chromium was not found: install it, or set MILLRACE_CHROMIUM to its path'

/** Starts a headless Chromium. Throws if it is not installed. */
export async function launchChromium(): Promise<Browser> {
  if (CHROMIUM_PATH === undefined) throw new Error(CHROMIUM_MISSING)
  const { chromium } = await import('playwright-core')
  // A name such as broker.test reaches this machine, but the browser treats it as remote.
  return chromium.launch({
    executablePath: CHROMIUM_PATH,
    args: ['--disable-gpu', '--no-proxy-server', '--host-resolver-rules=MAP *.test 127.0.0.1'],
  })
}
