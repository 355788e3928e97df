require "rbconfig"
require "socket"
require "timeout"

module Lattice
  # Host describes the computer that Vagrant runs on. Systems and architectures have Go's names.
  module Host
    module_function

    def os
      case RbConfig::CONFIG["host_os"]
      when /darwin/ then "darwin"
      when /mswin|mingw|cygwin/ then "windows"
      else "linux"
      end
    end

    # On macOS and Windows, a Vagrant for amd64 also runs on arm64, so its own architecture says nothing.
    def arch
      is_arm =
        case os
        when "darwin" then `sysctl -in hw.optional.arm64`.strip == "1"
        when "windows" then ENV.fetch("PROCESSOR_IDENTIFIER", "").start_with?("ARM")
        else RbConfig::CONFIG["host_cpu"].match?(/aarch64|arm64/)
        end
      is_arm ? "arm64" : "amd64"
    end

    def hosts_file
      os == "windows" ? 'C:\Windows\System32\drivers\etc\hosts' : "/etc/hosts"
    end

    def resolves?(name, address)
      Timeout.timeout(10) { Addrinfo.getaddrinfo(name, 80).any? { |info| info.ip_address == address } }
    rescue SocketError, Timeout::Error
      false
    end

    # quote returns an argument in a form that both sh and PowerShell understand. They agree on no way to write one that has
    # an apostrophe together with $, ` or ".
    def quote(word)
      return word if word.match?(%r{\A[\w./:-]+\z})

      word.include?("'") ? %("#{word}") : "'#{word}'"
    end
  end
end
