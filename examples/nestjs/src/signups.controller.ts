import { Controller, HttpCode, Post, Query } from '@nestjs/common'
import { Millrace } from 'millrace-client'
import type { Welcome } from './welcome.processor.js'

@Controller('signups')
export class SignupsController {
  constructor(private readonly millrace: Millrace<{ welcome: { payload: Welcome } }>) {}

  @Post()
  @HttpCode(202)
  signUp(@Query('name') name: string = 'stranger') {
    return this.millrace.jobs.enqueue('welcome', { name })
  }
}
