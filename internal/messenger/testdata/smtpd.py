"""Runs aiosmtpd on one port for each kind of mail server, and prints the ports as JSON. Usage: smtpd.py DIRECTORY

The directory has trusted.pem and untrusted.pem, each with a certificate and its key. Mail is saved there as RECIPIENT.eml.
"""
import asyncio
import json
import ssl
import sys

from aiosmtpd.smtp import SMTP, AuthResult

directory = sys.argv[1]


class StrictSMTP(SMTP):
    """Refuses addresses without angle brackets, which RFC 5321 requires."""

    async def smtp_MAIL(self, arg):
        await super().smtp_MAIL(arg if arg.startswith("FROM:<") else None)

    async def smtp_RCPT(self, arg):
        await super().smtp_RCPT(arg if arg.startswith("TO:<") else None)


class Handler:
    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("nobody@"):
            return "550 no such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        encrypted = server.transport.get_extra_info("ssl_object") is not None
        for to in envelope.rcpt_tos:
            with open(f"{directory}/{to}.eml", "wb") as f:
                f.write(f"Session: {envelope.mail_from} tls={encrypted} login={bool(session.authenticated)}\r\n".encode())
                f.write(envelope.original_content)
        return "250 OK"


def authenticate(server, session, envelope, mechanism, data):
    return AuthResult(success=(data.login, data.password) == (b"ann@example.com", b"s3cret/#"), handled=False)


def tls(name):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{directory}/{name}.pem")
    return context


async def main():
    loop, ports = asyncio.get_running_loop(), {}

    async def serve(name, host="127.0.0.1", wrap=None, **options):
        server = await loop.create_server(
            lambda: StrictSMTP(Handler(), hostname="mail", authenticator=authenticate, **options), host, 0, ssl=wrap)
        ports[name] = "%s:%d" % server.sockets[0].getsockname()

    await serve("plain", host="127.0.0.2", auth_require_tls=False)
    await serve("starttls", tls_context=tls("trusted"), require_starttls=True, auth_required=True)
    await serve("login", tls_context=tls("trusted"), auth_exclude_mechanism=["PLAIN"])
    await serve("untrusted", tls_context=tls("untrusted"))
    await serve("smtps", wrap=tls("trusted"), auth_require_tls=False)
    print(json.dumps(ports), flush=True)
    await loop.run_in_executor(None, sys.stdin.read)  # until the test ends


asyncio.run(main())
