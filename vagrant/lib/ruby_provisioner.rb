module Lattice
  # RubyProvisioner adds the provisioner "ruby", which calls a block with the machine. Vagrant's own provisioners need their files
  # before any machine has started, but the program may be built on one, and the join tokens come from the brain.
  class RubyProvisioner < Vagrant.plugin("2")
    class Config < Vagrant.plugin("2", :config)
      attr_accessor :block
    end

    class Provisioner < Vagrant.plugin("2", :provisioner)
      def provision
        config.block.call(machine)
      end
    end

    name "lattice"
    config(:ruby, :provisioner) { Config }
    provisioner(:ruby) { Provisioner }
  end
end
